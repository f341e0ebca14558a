//! Takes from a plan what `triage --apply` does step by step: all but the repairs of streams, which it plans as a whole.

use super::commands::Commands;
use super::measure::{Measure, Question};
use super::wording::word;
use crate::diagnosis::Diagnoses;
use crate::outage::Outage;
use crate::problem::Problem;
use crate::result::{Action, ServerSteps, Step};

pub(crate) fn find_server_steps(
    commands: Commands<'_>,
    diagnoses: &Diagnoses,
    outage: &Outage,
    measures: &[Measure],
) -> ServerSteps {
    let steps_of = |measures: &[Measure]| -> Vec<Step> {
        let mut steps = word(commands, diagnoses, &for_servers(measures));
        steps.retain(|step| step.action != Action::TriageAgain);
        steps
    };
    let servers_work = matches!(Problem::of(outage), Problem::None | Problem::FullAccounts);
    // A plan for working servers pushes the JWTs last before its restores.
    let jwts = measures
        .iter()
        .position(|measure| *measure == Measure::UpdateJwts);
    let (preparations, others) = measures.split_at(
        jwts.filter(|_| servers_work)
            .map_or(measures.len(), |index| index + 1),
    );
    ServerSteps {
        servers_work,
        preparations: steps_of(preparations),
        others: steps_of(others),
    }
}

fn for_servers(measures: &[Measure]) -> Vec<Measure> {
    let kept = measures.iter().filter_map(|measure| {
        let Measure::Decide {
            question,
            streams,
            remedy,
        } = measure
        else {
            let is_for_streams = matches!(measure, Measure::RestoreSalvages | Measure::Repair(_));
            return (!is_for_streams).then(|| measure.clone());
        };
        let remedy = for_servers(remedy);
        let needs_disks = remedy
            .iter()
            .any(|measure| matches!(measure, Measure::Salvage(_)));
        (question.is_about_servers() || needs_disks).then(|| Measure::Decide {
            question: *question,
            streams: streams.clone(),
            remedy,
        })
    });
    kept.collect()
}

impl Question {
    fn is_about_servers(self) -> bool {
        matches!(
            self,
            Self::DamagedReplica | Self::StuckStreams | Self::StuckServers | Self::NoMetaLeader
        )
    }
}

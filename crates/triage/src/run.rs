//! Runs the stages of a triage.

use futures_util::future::BoxFuture;

use super::diagnosis::list;
use super::options::TriageOptions;
use super::result::{Action, BackupChoice, Case, Step, StreamTriage, Triage, Verdict};
use super::situation::Situation;
use crate::advise::commands::Commands;
use crate::advise::plan::plan;
use crate::advise::server_steps::find_server_steps;
use crate::advise::wording::word;
use crate::audit::{Facts, SystemBackups, Unchecked, describe_hidden_obstacles};
use crate::diagnose::accidents::find_accidents;
use crate::diagnose::assessment::{assess, summarize};
use crate::diagnose::cases::diagnose;
use crate::diagnose::gaps::{close_accepted_gaps, find_unsaved_streams};
use lifeboat_engine::internal::backup::Result;
use lifeboat_engine::internal::losses::BackupFlaw;
use lifeboat_engine::internal::survey::SystemConnection;
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::{Findings, topics};

/// Finds out what each stream of a system needs, and in which order to do it.
///
/// # Errors
/// If no server responds, or one that is declared lost is running.
pub fn triage<'a>(
    system: &'a SystemConnection,
    options: &'a TriageOptions,
) -> BoxFuture<'a, Result<Triage>> {
    Box::pin(async move {
        Ok(conclude(
            &Situation::observe(system, options).await?,
            options,
        ))
    })
}

/// Diagnoses the streams, and plans the steps. It sends no request.
pub(crate) fn conclude(situation: &Situation, options: &TriageOptions) -> Triage {
    let diagnoses = diagnose(situation, options);
    let outage = assess(situation, &diagnoses);
    let commands = Commands { situation, options };
    let measures = plan(&outage);
    let mut steps = word(commands, &diagnoses, &measures);
    let server_steps = find_server_steps(commands, &diagnoses, &outage, &measures);
    let accidents = find_accidents(situation, &diagnoses);
    let mut streams = Vec::from_iter(diagnoses.into_iter().map(|(key, diagnosis)| StreamTriage {
        account: situation.account_name(&key.account).clone(),
        evidence: commands.evidence_of(&key, &diagnosis),
        needs_choice: diagnosis.needs_choice(situation, &key),
        stream: key.name,
        case: diagnosis.case,
        detail: diagnosis.detail,
        missing: diagnosis.missing,
        backup: diagnosis.backup.map(|one| BackupChoice {
            taken_at: one.taken_at_text(),
            path: one.path,
            messages: one.messages,
            last_sequence: one.last_sequence,
        }),
    }));
    streams.sort_by_key(|one| (one.case, one.account.clone()));
    let mut unchecked = find_unchecked(situation, options.backups.as_ref());
    close_accepted_gaps(&mut unchecked, options);
    let worst = streams.first().map_or(Case::Healthy, |one| one.case);
    let gaps: Vec<_> = unchecked
        .iter()
        .filter(|check| check.is_open(&options.allowances))
        .collect();
    let need = decide(worst, &steps);
    // Only a check without a response can succeed at the next triage.
    if need == Verdict::Healthy && !gaps.iter().any(|gap| gap.no_response) {
        steps.clear();
    }
    let verdict = if gaps.is_empty() {
        need
    } else {
        need.max(Verdict::Undecided)
    };
    let summary = match verdict {
        Verdict::Undecided if steps.is_empty() => String::from(
            "The servers and their streams work, but a check that could reveal a loss has not run. Add what its line names, or accept the gap with --allow and the name in brackets.",
        ),
        Verdict::Healthy if situation.has_accepted_losses => format!(
            "the system works, apart from the losses that you accept: {}, nothing to do",
            count(streams.len() as u64, "stream")
        ),
        Verdict::Healthy => {
            format!(
                "the system is healthy: {}, nothing to do",
                count(streams.len() as u64, "stream")
            )
        }
        Verdict::Undecided if worst == Case::Healthy && steps.len() == 1 => String::from(
            "The servers and their streams work, but a check has not finished; its line says what it needs.",
        ),
        Verdict::Undecided => summarize(&outage).unwrap_or_else(|| {
            String::from("The servers work, but a repair or a check has not finished.")
        }),
        Verdict::NeedsAction => summarize(&outage).unwrap_or_else(|| {
            String::from("The servers work, but the system lacks a server or a JWT.")
        }),
    };
    let call = situation.call();
    let meta_leader = call.meta_leader.clone().filter(|_| call.is_led());
    Triage {
        findings: findings_of(need, &summary, &unchecked),
        verdict,
        summary,
        accidents,
        nodes: situation.nodes.clone(),
        meta_group: call.meta_quorum(),
        meta_leader,
        streams,
        steps,
        unchecked,
        server_steps,
        saved_logins: commands.saved_logins(),
    }
}

fn findings_of(need: Verdict, summary: &str, unchecked: &[Unchecked]) -> Findings {
    let mut findings: Findings = unchecked.iter().flat_map(Unchecked::findings).collect();
    match need {
        Verdict::Healthy => {}
        Verdict::Undecided => findings.add(topics::UNDECIDED, summary),
        Verdict::NeedsAction => findings.add(topics::NEEDS_ACTION, summary),
    }
    findings
}

/// Returns what the servers and their streams need, whatever was not checked.
fn decide(worst: Case, steps: &[Step]) -> Verdict {
    let has_only = |actions: &[Action]| steps.iter().all(|step| actions.contains(&step.action));
    if worst <= Case::Blocked
        || !has_only(&[
            Action::CheckNode,
            Action::Inspect,
            Action::Decide,
            Action::TriageAgain,
        ])
    {
        Verdict::NeedsAction
    } else if worst != Case::Healthy || !has_only(&[Action::TriageAgain]) {
        Verdict::Undecided
    } else {
        Verdict::Healthy
    }
}

fn find_unchecked(situation: &Situation, backups: Option<&SystemBackups>) -> Vec<Unchecked> {
    let call = situation.call();
    let mut facts = Facts {
        unchecked: situation.open_checks.0.clone(),
        ..Facts::default()
    };
    situation
        .observed
        .health
        .unanswered
        .iter()
        .for_each(|what| {
            facts.check_unanswered(format!("{what}; if it is slow, raise --time-limit"))
        });
    call.describe_other_domains()
        .chain(describe_hidden_obstacles(&situation.observed.last))
        .for_each(|what| facts.skip_check(what));
    if !call.is_led()
        || (!situation.observed.health.is_complete()
            && situation.observed.health.unanswered.is_empty())
    {
        facts.check_unanswered("whether the servers have started all of their streams, because not all of them follow a meta leader");
    }
    let unlisted = situation
        .observed
        .last
        .accounts
        .iter()
        .filter(|(id, _)| !situation.listed.contains_key(*id));
    let unlisted = list(unlisted.map(|(_, name)| name));
    if let Some(unseen) = situation
        .observed
        .last
        .unseen()
        .filter(|_| !unlisted.is_empty())
    {
        facts.check_unanswered(format!(
            "streams of {unlisted} that are only on {unseen} and in no backup; to list them, it needs a meta leader and a login (--context, --creds-dir)"
        ));
    }
    let lagging = (situation.observed.last.streams.iter()).filter(|(key, seen)| {
        let earlier = situation.seen_first(key);
        let has_lagged = earlier.is_some_and(|earlier| earlier.info.has_lagging_source());
        has_lagged && seen.info.has_lagging_source() && !situation.links().has_stopped(key)
    });
    let lagging = list(&Vec::from_iter(
        lagging.map(|(key, _)| situation.label(key)),
    ));
    if !lagging.is_empty() {
        let what = format!("whether these streams catch up with each of their sources: {lagging}");
        facts.unchecked.push(Unchecked::skipped(what).routine());
    }
    let Some(backups) = backups else {
        let what = String::from(
            "streams that were lost, deleted or purged; pass --backups or --repo to find them",
        );
        facts
            .unchecked
            .push(if situation.observed.last.streams.is_empty() {
                Unchecked::unanswered(what)
            } else {
                Unchecked::gap(topics::NO_BACKUPS, what)
            });
        return facts.unchecked;
    };
    facts.unchecked.extend(situation.find_sample_gap());
    note_gaps_of_backups(situation, backups, &mut facts);
    facts.unchecked
}

fn note_gaps_of_backups(situation: &Situation, backups: &SystemBackups, facts: &mut Facts) {
    if backups.is_empty() && backups.ignored.is_empty() {
        facts.check_unanswered("streams that were lost, because no backup of this system was found in a repository, or within four levels of directories. If you have restored onto a cluster with a new name, take a backup; a repository needs --adopt-account for that");
    }
    if !backups.is_empty() {
        backups.note_unsaved_accounts(&situation.observed.last, |_, _| true, facts);
        facts
            .unchecked
            .extend(find_unsaved_streams(situation, backups));
    }
    if let Some(known) = &situation.jwts {
        // The plan pushes the others.
        let is_known = |id: &str, _: &str| known.contains(id) || situation.expired.contains(id);
        backups.find_lost_jwts(is_known, facts);
    }
    if situation.observed.last.streams.is_empty()
        && situation.absences.is_empty()
        && !backups.is_empty()
    {
        facts.check_unanswered("whether the system has lost everything: it has no stream, and --accept hides all that it had");
    }
    backups
        .ignored
        .iter()
        .for_each(|what| facts.check_unanswered(what));
    let found = || backups.accounts.values().map(|one| &one.found);
    for damaged in found()
        .flat_map(|one| &one.backups.rejected)
        .filter(|one| one.flaw == BackupFlaw::Unusable)
    {
        let part =
            (damaged.stream.as_ref()).map_or_else(String::new, |name| format!("stream {name} of "));
        facts.skip_check(format!(
            "{part}{} is ignored: {}",
            damaged.path.display(),
            damaged.reason
        ));
    }
    if let unread @ 1.. = found().map(|one| one.unread as u64).sum::<u64>() {
        let what = format!(
            "the archives of {}, for lack of time; raise --time-limit, or run `lifeboat audit`",
            count(unread, "backup")
        );
        facts
            .unchecked
            .push(Unchecked::gap(topics::UNREAD_BACKUPS, what));
    }
}

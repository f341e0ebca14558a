//! The properties of the model, over schedules whose truth is known.

use lifeboat_model::internal::StoredMessage;
use lifeboat_model::internal::continuity::{
    CopiedContent, Fit, LastCopied, Relation, Sighting, explain, find_other_history, relate,
};

use super::schedule::Schedule;
use super::stream::{SECOND, Stream};
use super::views::{directory, login, manifest, point, survey};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Clean,
    Unknown,
    Alarm,
}

type View = fn(&Stream) -> Sighting;
const BACKUPS: [View; 3] = [manifest, directory, point];

/// Draws five schedules for each case of the other property tests.
fn schedules() -> impl Iterator<Item = (u64, Schedule)> {
    let number = 5 * u64::from(crate::properties::config().cases);
    (0..number).map(|seed| (seed, Schedule::draw(seed, true)))
}

fn judge(earlier: &Sighting, later: &Sighting) -> Verdict {
    let ledger = explain(earlier, later);
    match relate(earlier, later) {
        Relation::Parted(_) => Verdict::Alarm,
        _ if ledger.lost > 0 => Verdict::Alarm,
        Relation::Continues if ledger.undecided.is_empty() => Verdict::Clean,
        Relation::Continues | Relation::Unknown(_) => Verdict::Unknown,
    }
}

fn with_login(backup: View, saved: &Stream, stream: &Stream) -> Verdict {
    judge(&backup(saved), &login(&backup(saved), saved, stream))
}

/// Returns the verdicts for each kind of backup, without and with a login.
fn verdicts(saved: &Stream, stream: &Stream) -> Vec<Verdict> {
    BACKUPS
        .map(|backup| {
            [
                judge(&backup(saved), &survey(stream)),
                with_login(backup, saved, stream),
            ]
        })
        .concat()
}

#[test]
fn real_loss_is_never_clean() {
    for (seed, schedule) in schedules().filter(|(_, schedule)| schedule.has_real_loss()) {
        let verdicts = verdicts(&schedule.backup(), &schedule.harmed());
        assert!(
            !verdicts.contains(&Verdict::Clean),
            "seed {seed}: {verdicts:?}"
        );
    }
}

#[test]
fn ordinary_work_raises_no_alarm() {
    for (seed, schedule) in schedules() {
        let verdicts = verdicts(&schedule.backup(), &schedule.healthy());
        assert!(
            !verdicts.contains(&Verdict::Alarm),
            "seed {seed}: {verdicts:?}"
        );
    }
}

#[test]
fn restored_stream_has_lost_nothing() {
    for (seed, schedule) in schedules() {
        let earlier = directory(&schedule.backup());
        let later = login(&earlier, &schedule.backup(), &schedule.restored());
        assert_eq!(find_other_history(&earlier, &later), None, "seed {seed}");
        assert_eq!(explain(&earlier, &later).lost, 0, "seed {seed}");
    }
}

#[test]
fn less_evidence_only_leads_towards_unknown() {
    for (seed, schedule) in schedules() {
        let saved = schedule.backup();
        for stream in [schedule.healthy(), schedule.harmed()] {
            let best = with_login(point, &saved, &stream);
            let verdicts = verdicts(&saved, &stream);
            assert!(
                verdicts
                    .iter()
                    .all(|verdict| [best, Verdict::Unknown].contains(verdict)),
                "seed {seed}: {verdicts:?}"
            );
        }
    }
}

#[test]
fn directories_and_points_agree() {
    for (seed, schedule) in schedules() {
        let saved = schedule.backup();
        for stream in [schedule.healthy(), schedule.harmed()] {
            assert_eq!(
                with_login(directory, &saved, &stream),
                with_login(point, &saved, &stream),
                "seed {seed}"
            );
        }
    }
}

/// A model that always says "unknown" has all other properties.
#[test]
fn share_of_unknown_does_not_rise() {
    let mut healthy = Vec::new();
    let mut harmed = Vec::new();
    for (_, schedule) in schedules() {
        let saved = schedule.backup();
        healthy.push(with_login(point, &saved, &schedule.healthy()));
        if schedule.has_real_loss() {
            harmed.push(with_login(point, &saved, &schedule.harmed()));
        }
    }
    let percent = |verdicts: Vec<Verdict>| {
        100 * verdicts
            .iter()
            .filter(|verdict| **verdict == Verdict::Unknown)
            .count()
            / verdicts.len()
    };
    let [healthy, harmed] = [healthy, harmed].map(percent);
    assert!(
        healthy <= 55 && harmed <= 13,
        "{healthy} % of healthy streams, {harmed} % of losses"
    );
}

#[test]
fn copy_continues_only_the_history_that_it_has_copied() {
    for (seed, schedule) in schedules() {
        let last = schedule.backup().last.unwrap();
        let mirror = LastCopied::of_mirror(last.sequence, Some(last.time_ns), true);
        let counter = LastCopied::at(last.sequence, Some(last.time_ns + SECOND / 1000));
        let source = LastCopied {
            content: CopiedContent::Payload(last.id.to_string().into()),
            ..counter.clone()
        };
        let upstreams = [schedule.healthy().messages, schedule.harmed().messages].concat();
        for message in upstreams
            .iter()
            .filter(|message| message.sequence == last.sequence)
        {
            let original = StoredMessage {
                sequence: message.sequence,
                time_ns: message.time_ns,
                payload: message.id.to_string().into(),
                subject: String::new(),
                headers: Vec::new().into(),
            };
            for copy in [&mirror, &counter, &source] {
                assert_eq!(
                    copy.fit(&original) == Fit::Continues,
                    message.id == last.id,
                    "seed {seed}: {copy:?}"
                );
            }
        }
    }
}

//! Describes the mistake of a command, and what the drill noticed.

use std::collections::BTreeSet;

use lifeboat_model::internal::list_names;

use super::blame::{Blame, Mistake};
use crate::history::{Bar, Clue, Denial};

const MAX_REASONS: usize = 4;

pub(super) fn summary(blame: &Blame<'_>) -> String {
    let mistake = blame.mistake.as_ref().map(describe_mistake);
    match (&blame.command.record.failure, mistake) {
        (Some(failure), Some(mistake)) => format!("{failure}, and {mistake}"),
        (Some(failure), None) => failure.clone(),
        (None, mistake) => format!("exited with 0, but {}", mistake.unwrap_or_default()),
    }
}

fn describe_mistake(mistake: &Mistake<'_>) -> String {
    match mistake {
        Mistake::NotSaved(streams) => format!("took no snapshot of {}", list_names(streams)),
        Mistake::SavedWithoutConsumers(streams) => format!(
            "the backup has no consumers of {}; remove --no-consumers",
            list_names(streams)
        ),
        Mistake::NotRestored {
            streams,
            are_in_the_way: false,
        } => format!("did not restore {}", list_names(streams)),
        Mistake::NotRestored {
            streams,
            are_in_the_way: true,
        } => format!(
            "did not restore {}, which had returned empty",
            list_names(streams)
        ),
        Mistake::Purged(stream) => format!("purged or deleted messages of {stream}"),
        Mistake::RolledBack(streams) => format!(
            "replaced {}, which had newer messages than the backup",
            list_names(streams)
        ),
        Mistake::ConsumersMissing(streams) => {
            format!("left consumers of {} missing", list_names(streams))
        }
        Mistake::Changed(finding) => {
            let part = finding.parts.iter().find(|part| part.stream().is_some());
            format!(
                "{} is not as it was saved: {}",
                part.map(ToString::to_string).unwrap_or_default(),
                finding.text
            )
        }
    }
}

pub(super) fn reasons(blame: &Blame<'_>) -> Vec<String> {
    let mut refusals = Vec::from_iter(
        blame
            .command
            .record
            .clues
            .iter()
            .filter(|clue| clue.is_refusal() || matches!(clue, Clue::Confined { .. })),
    );
    // One missing wildcard causes a denial for each stream.
    refusals.dedup_by(|clue, earlier| {
        denied_pattern(clue).is_some() && denied_pattern(clue) == denied_pattern(earlier)
    });
    // The transfer itself says more than the requests with which a tool prepares it.
    refusals.sort_by_key(|clue| {
        denied_pattern(clue)
            .is_some_and(|pattern| !pattern.contains("RESTORE") && !pattern.contains("SNAPSHOT"))
    });
    let remedy = permissions_for(&refusals);
    let reasons = refusals.into_iter().take(MAX_REASONS).map(describe);
    reasons.chain(remedy).collect()
}

/// A tool can stop at its first denial, so it may need more.
fn permissions_for(refusals: &[&Clue]) -> Option<String> {
    let patterns: BTreeSet<_> = refusals
        .iter()
        .filter_map(|clue| denied_pattern(clue))
        .collect();
    let quoted: Vec<_> = patterns
        .iter()
        .map(|pattern| format!("{pattern:?}"))
        .collect();
    (!quoted.is_empty()).then(|| {
        format!(
            "use another user, or allow at least: publish: [{}]",
            quoted.join(", ")
        )
    })
}

/// Returns the subject that allows a denied operation of JetStream on every stream.
fn denied_pattern(clue: &Clue) -> Option<String> {
    let Clue::Denied {
        denial: Denial::Publish(subject),
        ..
    } = clue
    else {
        return None;
    };
    let tokens: Vec<_> = subject.split('.').collect();
    let length = match tokens[..] {
        ["$JS", "SNAPSHOT", ..] => 3,
        ["$JS", "API", _, "MSG" | "LEADER" | "DURABLE" | "PEER", ..] => 5,
        ["$JS", "API", ..] => 4,
        _ => return None,
    };
    Some(if tokens.len() > length {
        format!("{}.>", tokens[..length].join("."))
    } else {
        subject.clone()
    })
}

/// Whether the drill let something pass that can fail in production.
pub(super) fn is_leniency(clue: &Clue) -> bool {
    matches!(
        clue,
        Clue::DrillUser
            | Clue::OtherServer
            | Clue::Confined { .. }
            | Clue::ReplacedLogin
            | Clue::UnlistedLogin
            | Clue::ScopedUser { .. }
            | Clue::HiddenTool { .. }
            | Clue::AbsentFile { .. }
    )
}

pub(super) fn describe(clue: &Clue) -> String {
    match clue {
        Clue::UnknownUser { name } => format!("the server configuration has no user {name}"),
        Clue::UserOfOtherAccount { name, account } => {
            format!("user {name} belongs to account {account}, not to the account of the streams")
        }
        Clue::BarredUser {
            name,
            bar: Bar::Expired,
        } => format!("the JWT of user {name} has expired"),
        Clue::BarredUser {
            name,
            bar: Bar::ConnectionType,
        } => {
            format!("`allowed_connection_types` of user {name} lacks STANDARD")
        }
        Clue::NoLogin => String::from("the command connected without the login of a user"),
        Clue::NoTls => String::from(
            "the command connected without TLS, which the servers require; their CA is in $NATS_CA",
        ),
        Clue::TlsFailed { reason } => format!(
            "a TLS handshake failed ({reason}); pass --tlsca, and --tlscert if the servers verify clients, or use $NATS_CA and $NATS_CERT"
        ),
        Clue::Denied { user, denial } => format!("user {user} lacks the permission to {denial}"),
        Clue::WithoutConsumers => {
            String::from("the command asked for a snapshot without consumers")
        }
        Clue::ChunkWithoutResponders => String::from(
            "a chunk reached no server; in a cluster, the first chunk can lose a race with the server's subscription, so let the runbook repeat the restore",
        ),
        Clue::DrillUser => String::from(
            "permissions were not checked, because the command used the drill's own user; name its user with `user` in the step, or in `contexts` for a context such as lifeboat-system",
        ),
        Clue::ReplacedLogin => String::from(
            "permissions were not checked, because the drill does not know the command's user; set `config` or `credentials` in [cluster]",
        ),
        Clue::UnlistedLogin => String::from(
            "permissions were not checked, because the command's login is none of the users in `config` or `credentials`; let it use the drill's login, and name its user with `user` in the step",
        ),
        Clue::UnknownCredentials { name } => format!(
            "the permissions of user {name} were not applied; add its file to `credentials` in [cluster]"
        ),
        Clue::ScopedUser { name } => format!(
            "permissions were not checked, because user {name} gets them from a scoped signing key"
        ),
        Clue::OtherServer => String::from("the drill did not run a call that named other servers"),
        Clue::Confined { barrier, setting } => barrier.describe(setting.as_deref()),
        Clue::NeverConnected => String::from("the command never connected to the servers"),
        Clue::HiddenTool { name } => format!("the drill did not run the calls of `{name}`"),
        Clue::AbsentFile { path } => {
            format!("{path} does not exist on this machine; check that production has it")
        }
    }
}

//! Formats the end of a recovery: what came back, what is lost, and how long that took.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::triage::{brief_triage_text, list_names};
use lifeboat_engine::triage::Triage;

/// How a stream came back. The stronger remedies come last.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Remedy {
    #[default]
    Servers,
    ConsumersRestored,
    Republished,
    Restored,
}

/// What has happened to a stream during a recovery.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StreamRecovery {
    pub(crate) remedy: Remedy,
    /// What the last triage has said that did not call it healthy.
    pub(crate) detail: String,
    /// The time of the backup to restore, unless this recovery has saved it from a disk or a server.
    pub(crate) backup_time: Option<String>,
    pub(crate) has_lost_quorum: bool,
    pub(crate) is_incomplete: bool,
    /// The finding that the user has accepted.
    pub(crate) accepted: Option<String>,
}

impl StreamRecovery {
    fn describe_return(&self) -> Option<String> {
        Some(String::from(match self.remedy {
            Remedy::Servers if self.accepted.is_some() => return None,
            Remedy::Servers => "with the servers",
            Remedy::ConsumersRestored => "consumers restored from the backup",
            Remedy::Republished => "messages of the backup published again",
            Remedy::Restored => "restored",
        }))
    }

    fn describe_losses(&self) -> Vec<String> {
        let mut losses = Vec::new();
        match &self.backup_time {
            Some(time) if self.remedy == Remedy::Restored => {
                losses.push(format!(
                    "any messages from between the backup of {time} and the failure"
                ));
            }
            Some(_) | None if self.has_lost_quorum => {
                losses.push(String::from(
                    "any messages that had reached only the lost servers",
                ));
            }
            Some(_) | None if self.remedy >= Remedy::Republished => {
                losses.push(String::from(
                    "any messages from just before the failure that no backup or disk had",
                ));
            }
            Some(_) | None => {}
        }
        if self.is_incomplete {
            losses.push(String::from(
                "a step was incomplete, and its lines above say why",
            ));
        }
        losses.extend(
            self.accepted
                .iter()
                .map(|detail| format!("accepted: {detail}")),
        );
        losses
    }
}

/// Streams with the same text share a line.
fn grouped_lines<'a>(
    heading: &str,
    texts: impl Iterator<Item = (&'a String, String)>,
) -> Vec<String> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (label, text) in texts {
        groups.entry(text).or_default().push(label.clone());
    }
    let lines = groups.into_iter();
    lines
        .map(|(text, labels)| format!("{heading:9} {}: {text}", list_names(&labels)))
        .collect()
}

pub(crate) fn recovery_text(
    streams: &BTreeMap<String, StreamRecovery>,
    healthy: &Triage,
    elapsed: Duration,
) -> String {
    let existing = healthy.streams.iter();
    let existing = BTreeMap::from_iter(
        existing.map(|stream| (format!("{}/{}", stream.account, stream.stream), stream)),
    );
    let returns = streams
        .iter()
        .filter(|(label, _)| existing.contains_key(*label));
    let returns = returns.filter_map(|(label, stream)| Some((label, stream.describe_return()?)));
    let losses = streams.iter().flat_map(|(label, stream)| {
        let mut losses = stream.describe_losses();
        if !existing.contains_key(label) && stream.accepted.is_none() {
            losses.push(String::from(
                "no server has this stream, and no backup had it",
            ));
        }
        losses.into_iter().map(move |loss| (label, loss))
    });

    let mut lines = vec![brief_triage_text(healthy)];
    lines.extend(grouped_lines("came back", returns));
    match grouped_lines("lost", losses) {
        lost if lost.is_empty() => lines.push(format!(
            "{:9} nothing that the servers or the backups show",
            "lost"
        )),
        lost => lines.extend(lost),
    }
    lines.push(format!(
        "The recovery took {}.",
        humantime::format_duration(Duration::from_secs(elapsed.as_secs()))
    ));
    if streams
        .values()
        .any(|stream| stream.remedy == Remedy::Restored)
    {
        lines.push(String::from(
            "Now run `sync` on each server, take a backup, and start the clients.",
        ));
    }
    lines.join("\n")
}

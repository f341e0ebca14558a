//! Notices that the files lack a page of a response to `STREAM.LIST` or `CONSUMER.LIST`.
//!
//! Servers list at most 256 items in one response, and state the total in each.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use lifeboat_model::internal::finding::{Finding, topics};
use serde_json::Value;

/// What the pages of one list have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct List {
    /// Set for a list of consumers.
    stream: Option<String>,
    total: u64,
}

struct Progress {
    first_file: PathBuf,
    items: u64,
}

/// The responses in all files.
#[derive(Default)]
pub(crate) struct Pages(BTreeMap<List, Progress>);

impl Pages {
    pub(crate) fn add(&mut self, path: &Path, items: &[Value], total: u64) {
        // The page after the last one is empty, and does not name its stream.
        let Some(first) = items.first() else {
            return;
        };
        let stream = first["stream_name"].as_str().map(str::to_owned);
        let progress = self.0.entry(List { stream, total }).or_insert(Progress {
            first_file: path.to_owned(),
            items: 0,
        });
        progress.items += items.len() as u64;
    }

    /// Returns a finding for each list that lacks items.
    pub(crate) fn incomplete_lists(&self) -> impl Iterator<Item = Finding> {
        let incomplete = self
            .0
            .iter()
            .filter(|(list, progress)| progress.items < list.total);
        incomplete.map(|(list, progress)| {
            let text = format!(
                "{}: a response lists {} of {}; add its other pages, or use `lifeboat config save`",
                progress.first_file.display(),
                progress.items,
                list.total
            );
            Finding::new(topics::CONFIG_NOT_APPLIED, text)
        })
    }
}

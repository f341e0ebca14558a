//! Collects the findings about one stream or consumer. Each text begins with its name, by which the coverage finds it.

use crate::checker::finding::{CheckReport, FindingKind};
use lifeboat_archive::model::count;

pub(super) struct Subject<'r> {
    pub(super) report: &'r mut CheckReport,
    name: String,
}

impl<'r> Subject<'r> {
    pub(super) fn stream(report: &'r mut CheckReport, name: &str) -> Self {
        let name = format!("stream {name}");
        Self { report, name }
    }

    /// Returns one of the consumers of a stream.
    pub(super) fn consumer(&mut self, name: &str) -> Subject<'_> {
        Subject {
            name: self
                .name
                .replacen("stream", &format!("consumer {name} of"), 1),
            report: self.report,
        }
    }

    pub(super) fn app(&mut self, name: &str) -> Subject<'_> {
        let (report, name) = (&mut *self.report, format!("app {name}"));
        Subject { report, name }
    }

    pub(super) fn fail(&mut self, kind: FindingKind, text: &str) {
        self.report.fail(kind, format!("{}: {text}", self.name));
    }

    /// Fails unless `all` is empty. `text` gets their number with the noun, and the first one as an example.
    pub(super) fn fail_for<T>(
        &mut self,
        kind: FindingKind,
        all: &[T],
        noun: &str,
        text: impl FnOnce(String, &T) -> String,
    ) {
        if let Some(first) = all.first() {
            self.fail(kind, &text(count(all.len() as u64, noun), first));
        }
    }

    pub(super) fn mention(&mut self, kind: FindingKind, text: &str) {
        self.report.mention(kind, format!("{}: {text}", self.name));
    }

    pub(super) fn not_checked(&mut self, text: &str) {
        self.report.not_checked(format!("{}: {text}", self.name));
    }
}

//! Decides which of the selected drills can run, and whether a command may succeed without the others.

use std::path::Path;

use lifeboat_harness::Runtime;
use semver::Version;

use crate::drill::check_requirements;
use crate::exit::Exit;
use crate::ui;
use lifeboat_drill::internal::scenario::Source;
use lifeboat_lab::internal::matrix::{SkipCause, SkippedDrill};

/// What a command was asked to run, and where.
pub(super) struct Selection<'a> {
    /// The names, groups, patterns and files on the command line.
    pub(super) arguments: &'a [String],
    pub(super) allow_skipped: &'a [glob::Pattern],
    pub(super) versions: &'a [Version],
    pub(super) runtime: Runtime,
}

impl Selection<'_> {
    /// Whether an argument selects only this drill.
    pub(super) fn names(&self, source: &Source) -> bool {
        let mut arguments = self.arguments.iter();
        arguments
            .any(|argument| *argument == source.scenario.name || Path::new(argument) == source.path)
    }

    /// Returns why a drill can't run on a version, or nothing if it can.
    pub(super) fn skip(
        &self,
        source: &Source,
        server: &Version,
        planned_runs: usize,
    ) -> Option<SkippedDrill> {
        let scenario = &source.scenario;
        let mut drill = unfinished(source, Some(server), planned_runs);
        if let Some(servers) = &scenario.servers
            && !scenario.applies_to(server)
        {
            drill.cause = SkipCause::Version;
            drill.reason = format!("it applies to nats-server {servers}");
            drill.allowed = !self.names(source)
                || self
                    .versions
                    .iter()
                    .any(|version| scenario.applies_to(version));
        } else {
            drill.cause = SkipCause::Machine;
            drill.reason = check_requirements(scenario, self.runtime).err()?;
        }
        drill.allow(self.allow_skipped);
        Some(drill)
    }
}

/// Returns what the reports say about a drill unless its runs finish.
pub(super) fn unfinished(
    source: &Source,
    server: Option<&Version>,
    planned_runs: usize,
) -> SkippedDrill {
    SkippedDrill {
        scenario: source.scenario.name.clone(),
        server: server.map(Version::to_string),
        cause: SkipCause::Unfinished,
        reason: String::from("the command ended before all its runs had finished"),
        planned_runs,
        allowed: false,
    }
}

/// Prints the drills that will not run, so that the user need not wait for the result.
pub(super) fn announce(drills: &[SkippedDrill]) {
    let skipped = drills
        .iter()
        .filter(|drill| drill.cause != SkipCause::Unfinished);
    let mut lines: Vec<_> = skipped
        .map(|drill| format!("{}: skipped, {}", drill.scenario, drill.reason))
        .collect();
    lines.dedup();
    for line in lines {
        ui::status(&line);
    }
}

/// Makes a success inconclusive if a skip is not allowed.
pub(super) fn exit_with_skipped(exit: Exit, skipped: &[SkippedDrill]) -> Exit {
    let Some(drill) = skipped
        .iter()
        .find(|drill| !drill.allowed && exit == Exit::Done)
    else {
        return exit;
    };
    ui::status(match drill.cause {
        SkipCause::Unfinished => {
            "inconclusive: the matrix is unfinished; continue it with `drill matrix --resume`"
        }
        SkipCause::Machine | SkipCause::Version | SkipCause::Unknown => {
            "inconclusive: drills were skipped; remove the cause, or accept that with --allow-skipped PATTERN"
        }
    });
    Exit::Inconclusive
}

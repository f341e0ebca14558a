//! Notes about arguments that are valid, but may not do what their user expects.

use clap::ArgMatches;
use clap::parser::ValueSource;
use lifeboat_harness::{choose_version, newer_release, parse_version};

use crate::ui;

/// Prints the notes about the arguments.
pub(super) fn print(root: &ArgMatches) {
    let mut matches = root;
    while let Some((_, inner)) = matches.subcommand() {
        matches = inner;
    }
    // Only the commands with the arguments of `Output` write JSON events.
    let has_events = matches.ids().any(|id| id == "Output");
    if has_events && matches.get_flag("json") {
        ui::enable_json_events();
    }
    for note in unused_seed(root)
        .into_iter()
        .chain(outdated_series(matches))
    {
        ui::status(&format!("note: {note}"));
    }
}

/// In drills, `--seed` repeats random choices, and users expect that in a restore test too.
fn unused_seed(root: &ArgMatches) -> Option<String> {
    let test = root
        .subcommand_matches("restore")?
        .subcommand_matches("test")?;
    let is_typed = test.value_source("seed") == Some(ValueSource::CommandLine);
    let is_used = test.contains_id("live") && test.contains_id("jwt");
    (is_typed && !is_used).then(|| {
        String::from(
            "`--seed` has no effect: it is the seed of `--jwt` for `--live`; to repeat a sample, use `--sample-seed`",
        )
    })
}

/// A series such as 2.12 selects the newest known version, although NATS may have released a later one.
fn outdated_series(matches: &ArgMatches) -> impl Iterator<Item = String> {
    let ids = ["server_version", "versions"].into_iter();
    let texts = ids.filter_map(|id| matches.try_get_many::<String>(id).ok().flatten());
    let series = texts.flatten().filter(|text| parse_version(text).is_err());
    series.filter_map(|series| {
        let chosen = choose_version(series).ok()?;
        let newer = newer_release(&chosen)?;
        Some(format!(
            "{} selects {chosen}, which is not the newest release of its series; to use {newer}, name it in full",
            series.trim()
        ))
    })
}

//! No code decides by searching Lifeboat's own sentences, so that better wording changes no behaviour. Only `compat` modules
//! read them, from stored files and released types.

use std::collections::BTreeSet;
use std::fs;

use super::{CRATES, files, root};

const SEARCHES: [&str; 8] = [
    ".contains(",
    ".starts_with(",
    ".ends_with(",
    ".strip_prefix(",
    ".strip_suffix(",
    ".split(",
    ".split_once(",
    ".replace(",
];

/// The code that searches the texts of servers, of other programs, or of users.
const FOREIGN_TEXTS: &[&str] = &[
    // Servers: their responses, logs and stack traces.
    "crates/check/src/model/rejection.rs",
    "crates/drill/src/environment/observation/hangs.rs",
    "crates/drill/src/traffic/",
    "crates/client/src/error.rs",
    "crates/compare/src/session/streams.rs",
    "crates/client/src/transport/violations.rs",
    "crates/engine/src/survey/health.rs",
    "crates/triage/src/diagnose/unstarted.rs",
    "harness/src/config_check.rs",
    "harness/src/reload.rs",
    "harness/src/server_config/wrong_type.rs",
    "harness/src/server_log.rs",
    "src/html_report/logs.rs",
    // Libraries, container engines and Kubernetes.
    "crates/drill/src/scenario/mistakes/syntax.rs",
    "crates/config/src/nack.rs",
    "crates/client/src/setup/tls.rs",
    "crates/kubernetes/",
    "crates/repository/src/error.rs",
    "harness/src/runtime/container/volume.rs",
    "src/html_report/plot_style.rs",
    // The syntax of scenarios and of generated pages, and the plural of a noun.
    "crates/drill/src/scenario/parts.rs",
    "crates/drill/src/scenario/recorder.rs",
    "crates/spec/src/node_selector.rs",
    "crates/lab/src/explore/schedule.rs",
    "src/html_report/format.rs",
];

/// Whether a text begins with a string that has a space beside a letter.
fn is_phrase(code: &str) -> bool {
    let string = code
        .strip_prefix('"')
        .and_then(|rest| rest.split('"').next());
    string
        .unwrap_or_default()
        .as_bytes()
        .windows(2)
        .any(|pair| pair.contains(&b' ') && pair.iter().any(u8::is_ascii_lowercase))
}

fn phrase_constants(code: &str) -> impl Iterator<Item = &str> {
    code.split("const ").skip(1).filter_map(|rest| {
        let (name, value) = rest.split_once(": &str =")?;
        (!name.contains(' ') && is_phrase(value.trim_start())).then_some(name)
    })
}

/// Returns the searches for a phrase, or for one of the constants.
fn searches_in<'a>(code: &'a str, constants: &BTreeSet<&str>) -> Vec<&'a str> {
    let arguments = SEARCHES
        .iter()
        .flat_map(|search| code.split(search).skip(1));
    let arguments = arguments.map(|rest| {
        rest.trim_start()
            .trim_start_matches("&format!(")
            .trim_start()
    });
    let found = arguments.filter(|argument| {
        let path = argument.split([')', ',']).next().unwrap_or_default();
        is_phrase(argument)
            || path
                .rsplit("::")
                .next()
                .is_some_and(|name| constants.contains(name))
    });
    found
        .map(|argument| argument.lines().next().unwrap_or_default())
        .collect()
}

#[test]
fn only_compat_modules_search_our_sentences() {
    let mut found = Vec::new();
    for directory in CRATES {
        let sources = Vec::from_iter(files(&format!("{directory}/src/**/*.rs")).map(|path| {
            let name = path
                .strip_prefix(root())
                .unwrap()
                .to_str()
                .unwrap()
                .to_owned();
            (name, fs::read_to_string(&path).unwrap())
        }));
        let constants = sources
            .iter()
            .flat_map(|(_, text)| phrase_constants(text))
            .collect();

        for (name, text) in &sources {
            let is_test = ["tests.rs", "tests/", "/recordings/"]
                .iter()
                .any(|part| name.contains(part));
            let is_foreign = FOREIGN_TEXTS.iter().any(|prefix| name.starts_with(prefix));
            if !is_test && !is_foreign && !name.contains("/compat") {
                let code = text
                    .split("#[cfg(test)]\nmod tests {")
                    .next()
                    .unwrap_or_default();
                found.extend(
                    searches_in(code, &constants)
                        .iter()
                        .map(|search| format!("{name}: {search}")),
                );
            }
        }
    }
    assert_eq!(found, [""; 0], "decide by a value, and word it afterwards");
}

#[rstest::rstest]
#[case(r#"note.starts_with("after a restore")"#, 1)]
#[case(r#"text.contains(&format!("account {name} "))"#, 1)]
#[case("part.ends_with(marker::UNFINISHED)", 1)]
#[case(r#"name.starts_with(PREFIX) || line.split_once(": ").is_some()"#, 0)]
fn a_phrase_is_distinguished_from_a_name(#[case] code: &str, #[case] searches: usize) {
    let constants =
        "const UNFINISHED: &str =\n    \"it was cut\"; const PREFIX: &str = \"lifeboat-\";";
    assert_eq!(
        searches_in(code, &phrase_constants(constants).collect()).len(),
        searches
    );
}

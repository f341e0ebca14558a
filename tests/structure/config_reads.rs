//! Only the typed views read the main fields of a configuration, so that all code gives them the same defaults.

use std::fs;

use super::{CRATES, files, root};

const FIELDS: [&str; 13] = [
    "storage",
    "retention",
    "num_replicas",
    "mirror",
    "sources",
    "max_age",
    "max_msgs",
    "max_bytes",
    "max_msgs_per_subject",
    "discard_new_per_subject",
    "allow_rollup_hdrs",
    "allow_msg_ttl",
    "allow_msg_schedules",
];
/// What precedes the name of a field in a read.
const READS: [&str; 6] = [
    "[",
    ".get(",
    ".get_mut(",
    ".contains_key(",
    "field(",
    "text(",
];

/// The views, and the files that read such a name from something else than a stream's configuration.
const EXCEPTIONS: [&str; 7] = [
    "crates/model/src/config/views.rs",
    // The states of links, in the response to STREAM.INFO.
    "crates/drill/src/environment/observation/mirror_lag.rs",
    "crates/engine/src/backup/restore/staged_config.rs",
    "crates/engine/src/backup/save/source_positions.rs",
    // The arguments of steps.
    "crates/drill/src/embedded/generated.rs",
    // Kubernetes objects, and the usage of a server.
    "crates/kubernetes/",
    // The oracle of restores, which shares no code with the engine.
    "crates/compare/",
];

/// Returns the reads in the code of a file, without its tests.
fn reads_in(text: &str) -> Vec<String> {
    let code = text.split("#[cfg(test)]").next().unwrap_or_default();
    let code = String::from_iter(code.split_whitespace());

    let mut found = Vec::new();
    for field in FIELDS {
        for read in READS {
            let pattern = format!("{read}\"{field}\"");
            for (start, _) in code.match_indices(&pattern) {
                let rest = &code[start + pattern.len()..];
                let is_list = rest.starts_with(',');
                let is_assignment = rest.starts_with("]=") && !rest.starts_with("]==");
                if !is_list && !is_assignment {
                    found.push(pattern.clone());
                }
            }
        }
    }
    found
}

#[test]
fn only_the_views_read_the_main_fields() {
    let mut found = Vec::new();
    for directory in CRATES {
        for path in files(&format!("{directory}/src/**/*.rs")) {
            let name = path.strip_prefix(root()).unwrap().to_str().unwrap();
            let is_excepted = EXCEPTIONS.iter().any(|prefix| name.starts_with(prefix));
            if !is_excepted && !name.ends_with("tests.rs") {
                let reads = reads_in(&fs::read_to_string(&path).unwrap());
                found.extend(reads.iter().map(|read| format!("{name}: {read}")));
            }
        }
    }
    assert_eq!(
        found, [""; 0],
        "use StreamConfig, ConsumerConfig or RemovalRules"
    );
}

#[rstest::rstest]
#[case(r#"config["storage"] == "memory""#, 1)]
#[case("config\n    .get(\"sources\")", 1)]
#[case(r#"config["num_replicas"] = json!(3);"#, 0)]
#[case(r#"for field in ["mirror", "sources"] {}"#, 0)]
fn a_read_is_distinguished_from_other_uses(#[case] code: &str, #[case] reads: usize) {
    assert_eq!(reads_in(code).len(), reads);
}

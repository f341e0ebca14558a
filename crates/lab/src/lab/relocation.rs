//! Adjusts the paths of a scenario that is saved in another directory.

use std::ops::Range;
use std::path::Path;

use toml::de::{DeTable, DeValue};
use toml::{Spanned, Value};

/// The keys whose values are relative to the scenario, in any table.
const PATH_KEYS: [&str; 7] = [
    "definitions",
    "directory",
    "config",
    "binaries",
    "tls_certificate",
    "tls_key",
    "write",
];
/// The tables with such keys. In the others, `config` has the settings of a stream.
const TABLES: [&str; 4] = ["cluster", "recovery_cluster", "app", "confine"];
/// The tables that can run commands.
const COMMAND_TABLES: [&str; 2] = ["step", "app"];

/// `origin` leads from the new directory to the old one.
pub fn relocate(text: &str, origin: &Path) -> String {
    let Ok(file) = DeTable::parse(text) else {
        return text.to_owned();
    };
    let file = file.get_ref();
    let mut paths = Vec::new();
    find_paths(file, &mut paths);
    paths.sort_by_key(|(span, _)| std::cmp::Reverse(span.start));

    let quoted = |path: &Path| Value::from(path.display().to_string()).to_string();
    let mut text = text.to_owned();
    for (span, path) in paths {
        text.replace_range(span, &quoted(&origin.join(path)));
    }
    let has_key = |key: &str| file.keys().any(|known| known.get_ref() == key);
    if COMMAND_TABLES.into_iter().any(has_key) && !has_key("directory") {
        text.insert_str(0, &format!("directory = {}\n", quoted(origin)));
    }
    text
}

fn find_paths<'a>(table: &'a DeTable<'_>, paths: &mut Vec<(Range<usize>, &'a str)>) {
    for (key, value) in table {
        let key = key.get_ref().as_ref();
        if PATH_KEYS.contains(&key) {
            find_texts(value, paths);
        } else if TABLES.contains(&key) {
            let items = value.get_ref().as_array().into_iter().flatten();
            for table in items.chain([value]) {
                if let DeValue::Table(table) = table.get_ref() {
                    find_paths(table, paths);
                }
            }
        }
    }
}

fn find_texts<'a>(value: &'a Spanned<DeValue<'_>>, texts: &mut Vec<(Range<usize>, &'a str)>) {
    let content = value.get_ref();
    // `~` stands for the home directory.
    let text = content.as_str().filter(|text| !text.starts_with('~'));
    texts.extend(text.map(|text| (value.span(), text)));
    let items = content.as_array().into_iter().flatten();
    for item in items.chain(content.as_table().into_iter().flat_map(DeTable::values)) {
        find_texts(item, texts);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_relative_paths_change() {
        let text = r#"definitions = ["a.json", '/b.json'] # kept
[cluster]
config = "nats.conf"
binaries = { "2.15.1" = "build" }
[[stream]]
config = { storage = "file" }
[[step]]
exec = "./restore.sh"
"#;
        let expected = r#"directory = "../drills"
definitions = ["../drills/a.json", "/b.json"] # kept
[cluster]
config = "../drills/nats.conf"
binaries = { "2.15.1" = "../drills/build" }
[[stream]]
config = { storage = "file" }
[[step]]
exec = "./restore.sh"
"#;
        assert_eq!(relocate(text, Path::new("../drills")), expected);
    }
}

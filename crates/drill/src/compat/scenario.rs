//! The old keys, steps and values of scenario files.

use std::ops::Range;

use serde::Deserialize as _;
use toml::de::{DeArray, DeTable, DeValue, Deserializer};
use toml::{Spanned, Table};

use super::toml_editor::{Editor, for_each_table, text_of};
use super::words::{FINDINGS, GUARANTEE_KEY, RESULTS, current, current_guarantee};
use lifeboat_check::compat::keys::Key;
use lifeboat_check::format::{self, NewerFormat};

const fn step(old: &'static str, new: &'static str) -> Key {
    Key::renamed("step.*", old, new)
}

const KEYS: &[Key] = &[
    Key::renamed("", GUARANTEE_KEY.0, GUARANTEE_KEY.1),
    Key::renamed("", "load", "workload"),
    step("abandon", "cancel_transfer"),
    step("cut", "partition"),
    step("damage", "corrupt"),
    step("delay", "latency"),
    step("elect", "wait_leader_change"),
    step("ends", "expect_exit"),
    step("no_replacement", "expect_no_replacement"),
    step("refuse", "expect_rejection"),
    step("start_fails", "expect_start_failure"),
    step("unavailable", "wait_unavailable"),
    step("wait", "wait_replicas"),
    Key::renamed("step.*.partition", "way", "direction"),
    Key::renamed("step.*.backup", "lacks", "missing"),
    Key::renamed("step.*.restore", "if_exists", "if_exists").with_values(&[("refuse", "fail")]),
    Key::renamed("expect.known.*", "verdict", "result").with_values(RESULTS),
    Key::renamed("expect.known.*", "findings", "findings").with_values(FINDINGS),
];

/// The table, key and value that are now written by leaving the key out.
const NO_MEMORY_LIMIT: (&str, &str, &str) = ("step.*.limit_memory", "to", "none");

/// Steps that accepted the key `as`, and ignored it.
const IGNORED_NAMES: [&str; 6] = [
    "step.*.expect_start_failure",
    "step.*.free_disk",
    "step.*.read_only",
    "step.*.resume",
    "step.*.start",
    "step.*.writable",
];

/// Names, durations and sizes that could have spaces around them.
const TRIMMED: &[(&str, &[&str])] = &[
    ("", &["name", "guarantee"]),
    ("cluster", &["account", "disk"]),
    ("recovery_cluster", &["account", "disk"]),
    ("stream.*", &["name", "consumers", "idle_consumers"]),
    ("workload", &["size"]),
    ("step.*.*", &["as", "size"]),
    ("step.*.limit_memory", &["to"]),
];

/// A scenario with old words, in current words.
pub struct Upgrade<'a> {
    /// The document. Its spans are those of the user's file, so that errors point at it.
    pub(crate) document: Spanned<DeTable<'a>>,
    /// Not set if the file only states its format.
    pub(crate) has_old_words: bool,
    editor: Editor<'a>,
}

impl<'a> Upgrade<'a> {
    /// Replaces the old words of a scenario. Returns nothing if it has none, or is not TOML.
    ///
    /// # Errors
    /// If the file has a newer format, with the span of its number.
    pub fn of(text: &'a str) -> Result<Option<Self>, Spanned<NewerFormat>> {
        let Ok(mut document) = DeTable::parse(text) else {
            return Ok(None);
        };
        let root = document.get_mut();
        let mut editor = Editor::new(text);
        if let Some((span, number)) = format_of(root) {
            if number > format::NEWEST {
                return Err(Spanned::new(span, NewerFormat(number, format::NEWEST)));
            }
            editor.remove(root, format::KEY);
        }
        let of_format = editor.edits();
        upgrade(&mut editor, root);
        let has_old_words = editor.edits() > of_format;
        Ok((editor.edits() > 0).then_some(Self {
            document,
            has_old_words,
            editor,
        }))
    }

    /// The text in current words, with the comments and the layout of the file where that is possible.
    pub fn text(&self) -> String {
        let table = Table::deserialize(Deserializer::from(self.document.clone()));
        let table = table.unwrap_or_default();
        let text = self.editor.edited_text();
        // Dotted keys repeat a word, but the parser reports only its first position. Added steps have no edit.
        if text.parse::<Table>().is_ok_and(|edited| edited == table) {
            text
        } else {
            table.to_string()
        }
    }
}

fn number_of(value: &DeValue<'_>) -> Option<u64> {
    let number = value.as_integer()?;
    u64::from_str_radix(number.as_str(), number.radix()).ok()
}

fn format_of(root: &DeTable<'_>) -> Option<(Range<usize>, u64)> {
    let value = root.get(format::KEY)?;
    let number = number_of(value.get_ref())?;
    (number > 0).then(|| (value.span(), number))
}

/// Replaces all old words.
fn upgrade(editor: &mut Editor<'_>, root: &mut DeTable<'_>) {
    let is_old = root.contains_key(GUARANTEE_KEY.0);
    for key in KEYS {
        for_each_table(root, key.at, &mut |table| {
            editor.rename(table, key.old, key.new);
            editor.replace(table, key.new, &|word| current(key.values, word));
        });
    }
    // In a current file, these are mistakes.
    if is_old {
        for (at, keys) in TRIMMED {
            for_each_table(root, at, &mut |table| {
                (keys.iter()).for_each(|key| editor.replace(table, key, &str::trim));
            });
        }
        for at in IGNORED_NAMES {
            for_each_table(root, at, &mut |step| editor.remove(step, "as"));
        }
        name_leaders(root);
        remove_own_names(editor, root);
        let drill = text_of(root, "name").unwrap_or_default().to_owned();
        let guarantee = GUARANTEE_KEY.1;
        editor.replace(root, guarantee, &|word| current_guarantee(&drill, word));
    }
    let (at, key, value) = NO_MEMORY_LIMIT;
    for_each_table(root, at, &mut |step| {
        if text_of(step, key) == Some(value) {
            editor.remove(step, key);
        }
    });
}

/// `wait_leader_change` took a role, and now takes the name that an earlier step gave to its node.
fn name_leaders(root: &mut DeTable<'_>) {
    let Some(DeValue::Array(steps)) = root.get_mut("step").map(Spanned::get_mut) else {
        return;
    };
    let mut named = DeArray::new();
    for (number, mut step) in (1..).zip(steps.clone()) {
        if let DeValue::Table(table) = step.get_mut() {
            for_each_table(table, "wait_leader_change", &mut |wait| {
                // Names have no spaces.
                let is_role = text_of(wait, "not").is_some_and(|node| node.trim().contains(' '));
                let Some(node) = wait.get_mut("not").filter(|_| is_role) else {
                    return;
                };
                let span = node.span();
                let entry = |key: &'static str, value| {
                    (
                        Spanned::new(span.clone(), key.into()),
                        Spanned::new(span.clone(), value),
                    )
                };
                let name = DeValue::String(format!("leader-before-step-{number}").into());
                let role = std::mem::replace(node.get_mut(), name.clone());
                let fields = DeTable::from_iter([entry("node", role), entry("as", name)]);
                let step = DeTable::from_iter([entry("name_node", DeValue::Table(fields))]);
                named.push(Spanned::new(span, DeValue::Table(step)));
            });
        }
        named.push(step);
    }
    *steps = named;
}

/// Later steps could name an added node only by `as`, so `as = "n4"` was valid. Now the node has that name already.
fn remove_own_names(editor: &mut Editor<'_>, root: &mut DeTable<'_>) {
    let nodes = |cluster: &str| {
        let nodes = root
            .get(cluster)
            .and_then(|table| table.get_ref().get("nodes"));
        nodes
            .and_then(|nodes| number_of(nodes.get_ref()))
            .unwrap_or(3)
    };
    let (mut cluster, recovery) = (("n", nodes("cluster")), ("r", nodes("recovery_cluster")));
    for_each_table(root, "step.*", &mut |step| {
        if step.contains_key("fail_over") {
            cluster = recovery;
        }
        for_each_table(step, "add_node", &mut |added| {
            cluster.1 = cluster.1.saturating_add(1);
            if text_of(added, "as") == Some(&format!("{}{}", cluster.0, cluster.1)) {
                editor.remove(added, "as");
            }
        });
    });
}

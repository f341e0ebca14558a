//! `cargo xtask` writes the generated parts of the manual, the schemas, and the methods for steps.

mod bindings;
mod catalog;
mod commands;
mod markdown;
mod reference;

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use lifeboat::internal::report::{SCHEMAS, schema};
use lifeboat_features as _;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The texts of files, by their paths in the repository.
#[derive(Default)]
struct GeneratedFiles(BTreeMap<String, String>);

#[expect(clippy::print_stdout, reason = "this program has no other output")]
fn main() -> Result<()> {
    for (file, text) in GeneratedFiles::all()?.outdated() {
        fs::write(path_of(file), text).map_err(|error| format!("{file}: {error}"))?;
        println!("written: {file}");
    }
    Ok(())
}

fn path_of(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(file)
}

fn read(file: &str) -> Result<String> {
    Ok(fs::read_to_string(path_of(file)).map_err(|error| format!("{file}: {error}"))?)
}

impl GeneratedFiles {
    fn all() -> Result<Self> {
        let mut files = Self::default();
        let track_record = serde_json::from_str(&read("scenarios/track-record.json")?)?;
        files.replace_section(
            "scenarios/README.md",
            "catalog",
            &catalog::sections(&track_record)?,
        )?;
        files.replace_section(
            "docs/understand/concepts.md",
            "guarantees",
            &reference::guarantees(),
        )?;
        files.replace_section(
            "docs/reference/findings.md",
            "findings",
            &reference::findings(),
        )?;
        files.replace_section(
            "docs/reference/findings.md",
            "audit findings",
            &reference::audit_findings(),
        )?;
        files.replace_section(
            "docs/reference/exit-codes.md",
            "findings",
            &reference::allowances(),
        )?;
        files.replace_section(
            "docs/reference/scenarios.md",
            "reference",
            &reference::scenarios(),
        )?;
        files.replace("docs/reference/commands.md", commands::page());
        for name in SCHEMAS {
            let text = serde_json::to_string_pretty(&schema(name))? + "\n";
            files.replace(&format!("schemas/{name}.json"), text);
        }
        for (file, text) in bindings::step_bindings() {
            files.replace(file, text);
        }
        Ok(files)
    }

    fn replace(&mut self, file: &str, text: String) {
        self.0.insert(file.to_owned(), text);
    }

    /// Replaces the text between the markers of a section.
    fn replace_section(&mut self, file: &str, section: &str, text: &str) -> Result<()> {
        let current = self.0.remove(file).map_or_else(|| read(file), Ok)?;
        let begin = format!("<!-- {section} -->");
        let end = format!("<!-- end of {section} -->");
        let missing = || format!("{file}: the markers `{begin}` and `{end}` are missing");
        let (before, rest) = current.split_once(&begin).ok_or_else(missing)?;
        let (_, after) = rest.split_once(&end).ok_or_else(missing)?;
        self.replace(
            file,
            format!("{before}{begin}\n\n{}\n\n{end}{after}", text.trim()),
        );
        Ok(())
    }

    fn outdated(&self) -> impl Iterator<Item = (&String, &String)> {
        let files = self.0.iter();
        files.filter(|(file, text)| !read(file).is_ok_and(|current| current == **text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_files_are_current() {
        let files = GeneratedFiles::all().unwrap();
        let outdated: Vec<_> = files.outdated().map(|(file, _)| file).collect();
        assert!(outdated.is_empty(), "run `cargo xtask` for {outdated:?}");
    }
}

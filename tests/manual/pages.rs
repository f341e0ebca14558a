//! Documents and examples match the program.

use std::fs;
use std::path::PathBuf;

use clap::Parser as _;
use clap::error::ErrorKind;
use lifeboat::internal::cli::Cli;

use crate::support::{Lifeboat, expect_valid, root};

/// Returns the documents and examples that show commands, except for the generated reference.
pub(crate) fn documents() -> Vec<PathBuf> {
    let patterns = [
        "README.md",
        "scenarios/**/*.md",
        "docs/**/*.md",
        "harness/README.md",
        "crates/archive/README.md",
        "crates/drill/README.md",
        "crates/engine/README.md",
        "crates/repository/README.md",
        "examples/*",
        "examples/*/README.md",
    ];
    let paths = patterns.map(|pattern| glob::glob(root().join(pattern).to_str().unwrap()).unwrap());
    let paths = paths.into_iter().flatten().map(Result::unwrap);
    paths
        .filter(|path| path.is_file() && !path.ends_with("docs/reference/commands.md"))
        .collect()
}

/// Returns the content of all fenced blocks.
pub(crate) fn code_blocks(text: &str) -> impl Iterator<Item = &str> {
    let blocks = text.split("```").skip(1).step_by(2);
    blocks.filter_map(|block| block.split_once('\n').map(|(_language, content)| content))
}

/// Returns the names and contents of the files in a document: scenarios, and blocks that begin with a comment such as `# shop.py`.
pub(crate) fn shown_files(text: &str) -> impl Iterator<Item = (String, &str)> {
    code_blocks(text).filter_map(|block| {
        let first = block.lines().next()?;
        if first.starts_with("name = ") {
            return Some((format!("{}.toml", first.split('"').nth(1)?), block));
        }
        let name = first.strip_prefix("# ")?;
        (!name.contains(' ')).then(|| (name.to_owned(), block))
    })
}

/// Finds the commands in console blocks, inline code and scripts.
fn commands(text: &str) -> Vec<String> {
    let text = text.replace("\\\n", " ");
    let parts = text.split(['`', '\n']).map(|part| {
        let part = part.trim().trim_start_matches("- run: ");
        part.trim_start_matches("RUN ").trim_start_matches("$ ")
    });
    // The output of `--version` also begins with the name of the program.
    let is_version = |rest: &str| rest.starts_with(|c: char| c.is_ascii_digit());
    parts
        .filter(|part| (part.strip_prefix("lifeboat ")).is_some_and(|rest| !is_version(rest)))
        .map(str::to_owned)
        .collect()
}

/// Splits a command into arguments, without what follows it in a shell.
fn arguments(command: &str) -> Vec<String> {
    let command = command
        .replace("${{ matrix.server }}", "2.15.1")
        .replace("$(date +%F)", "2026-11-26");
    let command = command.split(" && ").next().unwrap();
    let command = command.split(" > ").next().unwrap();
    shlex::split(command).unwrap_or_else(|| panic!("{command}"))
}

#[test]
fn documented_commands_are_valid() {
    let mut count = 0;
    for document in documents() {
        for command in commands(&fs::read_to_string(&document).unwrap()) {
            count += 1;
            let Err(error) = Cli::try_parse_from(arguments(&command)) else {
                continue;
            };
            // Running text may name a command without its arguments.
            let is_incomplete = matches!(
                error.kind(),
                ErrorKind::DisplayHelp
                    | ErrorKind::DisplayVersion
                    | ErrorKind::MissingRequiredArgument
                    | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            );
            assert!(is_incomplete, "{}: {command}\n{error}", document.display());
        }
    }
    assert!(count > 50, "only {count} commands were found");
}

#[test]
fn examples_in_the_help_are_valid() {
    let help = fs::read_to_string(root().join("docs/reference/commands.md")).unwrap();
    let help = help.replace("\\\n", " ");
    let lines = help.lines().filter(|line| line.starts_with("  "));
    let examples = Vec::from_iter(
        lines
            .map(str::trim)
            .filter(|line| line.starts_with("lifeboat ")),
    );
    assert!(examples.len() > 25, "{examples:#?}");
    for example in examples {
        if let Err(error) = Cli::try_parse_from(arguments(example)) {
            panic!("{example}\n{error}");
        }
    }
}

#[test]
fn documented_scenarios_are_valid() {
    let lifeboat = Lifeboat::new();
    let mut count = 0;
    for document in documents() {
        let text = fs::read_to_string(&document).unwrap();
        for (name, content) in shown_files(&text) {
            fs::write(lifeboat.home.path().join(name), content).unwrap();
        }
        // Definitions come from a server, so `guides` runs the scenarios that have some. `helm` checks those with a chart.
        let scenarios = shown_files(&text)
            .filter(|(name, content)| name.contains(".toml") && !content.contains("definitions ="));
        for (name, _) in scenarios.filter(|(_, content)| !content.contains("[kubernetes]")) {
            count += 1;
            let called = lifeboat.call(&["drill", "check", &name]);
            let error = called.stderr;
            assert_eq!(called.code, Some(0), "{}: {error}", document.display());
        }
    }
    assert!(count > 0, "no document shows a scenario");
}

/// Returns the anchors of a document's headings, as GitHub names them.
fn anchors(text: &str) -> Vec<String> {
    let prose = text.split("```").step_by(2).flat_map(str::lines);
    let headings = prose.filter(|line| line.starts_with('#'));
    headings
        .map(|line| {
            let title = line.trim_start_matches('#').trim().to_lowercase();
            let title = title.replace(' ', "-");
            title.replace(|c: char| !c.is_alphanumeric() && c != '-' && c != '_', "")
        })
        .collect()
}

#[test]
fn links_between_documents_are_valid() {
    let others = [
        "ARCHITECTURE.md",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "crates/archive/DESIGN.md",
        "crates/check/DESIGN.md",
        "crates/client/DESIGN.md",
        "crates/config/DESIGN.md",
        "crates/drill/DESIGN.md",
        "crates/engine/DESIGN.md",
        "crates/lab/DESIGN.md",
        "crates/model/DESIGN.md",
        "crates/repair/DESIGN.md",
        "crates/repository/DESIGN.md",
        "crates/spec/DESIGN.md",
        "crates/triage/DESIGN.md",
        "tests/README.md",
        "tests/benches/README.md",
        "tests/fuzz/README.md",
        "tests/generated-tests.md",
        "tests/long-checks.md",
    ];
    for document in [documents(), others.map(|name| root().join(name)).into()].concat() {
        let text = fs::read_to_string(&document).unwrap();
        let name = document.display();
        assert!(
            !text.contains("![]("),
            "{name}: an image has no description"
        );
        let links = text
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = match path {
                "" => document.clone(),
                path => document.parent().unwrap().join(path),
            };
            assert!(target.exists(), "{name}: {link}");
            let is_valid = anchor.is_empty()
                || anchors(&fs::read_to_string(&target).unwrap()).contains(&anchor.to_owned());
            assert!(is_valid, "{name}: no heading for {link}");
        }
    }
}

#[test]
fn table_of_contents_has_every_page_once() {
    let docs = root().join("docs");
    let summary = fs::read_to_string(docs.join("SUMMARY.md")).unwrap();
    for page in glob::glob(docs.join("**/*.md").to_str().unwrap()).unwrap() {
        let page = page.unwrap();
        let name = page.strip_prefix(&docs).unwrap().to_str().unwrap();
        let count = summary.matches(&format!("]({name})")).count();
        assert_eq!(count, usize::from(name != "SUMMARY.md"), "{name}");
    }
}

#[test]
fn first_pages_stay_short() {
    for (page, limit) in [("README.md", 120), ("docs/emergency/README.md", 24)] {
        let text = fs::read_to_string(root().join(page)).unwrap();
        assert!(text.lines().count() <= limit, "{page}");
    }
}

#[test]
fn rust_examples_are_those_that_rustdoc_compiles() {
    for (page, readme) in [
        ("docs/embed/rust.md", "crates/drill/README.md"),
        ("docs/embed/harness.md", "harness/README.md"),
    ] {
        let compiled = fs::read_to_string(root().join(readme)).unwrap();
        let text = fs::read_to_string(root().join(page)).unwrap();
        let examples = Vec::from_iter(code_blocks(&text).filter(|block| block.starts_with("use ")));
        assert!(!examples.is_empty(), "{page}");
        assert!(
            examples.iter().all(|example| compiled.contains(example)),
            "{page}"
        );
    }
}

#[test]
fn completions_and_man_pages_contain_all_options() {
    let lifeboat = Lifeboat::new();
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let called = lifeboat.call(&["completions", shell]).expect_code(0);
        assert!(called.stdout.contains("max-recovery-time"), "{shell}");
    }
    let _called = lifeboat.call(&["man", "pages"]).expect_code(0);
    let page = lifeboat.home.path().join("pages/lifeboat-restore-test.1");
    let page = fs::read_to_string(page).unwrap();
    assert!(page.contains("max\\-recovery\\-time"), "{page}");
}

#[test]
fn track_record_matches_its_schema() {
    let record = fs::read(root().join("scenarios/track-record.json")).unwrap();
    expect_valid("matrix", &serde_json::from_slice(&record).unwrap());
}

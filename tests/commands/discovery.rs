//! Finds the cases in the sources of a Python package. nextest starts this binary for each test, so importing them would be slow.

use std::fs;
use std::path::Path;

/// A coroutine of a module with the signature `(path: Path) -> None`.
pub(crate) struct Case {
    /// The path of its module in the package, such as `["restore", "room"]`.
    pub(crate) module: Vec<String>,
    pub(crate) name: String,
    pub(crate) is_slow: bool,
    pub(crate) needs_linux: bool,
}

pub(crate) fn find_cases(package: &Path) -> Vec<Case> {
    let directory = package.to_str().expect("the path is valid UTF-8");
    let pattern = format!("{}/**/*.py", glob::Pattern::escape(directory));
    let mut cases = Vec::new();
    for file in glob::glob(&pattern).expect("the pattern is valid") {
        let file = file.expect("the package is readable");
        let source = fs::read_to_string(&file).expect("the module is readable");
        let relative = file.strip_prefix(package).expect("it is in the package");
        let module: Vec<_> = relative
            .with_extension("")
            .iter()
            .map(|part| part.to_string_lossy().into_owned())
            .collect();
        cases.extend(cases_in(&source, &module));
    }
    cases
}

fn cases_in(source: &str, module: &[String]) -> impl Iterator<Item = Case> {
    source
        .match_indices("\nasync def ")
        .filter_map(move |(start, keyword)| {
            let (name, rest) = source[start + keyword.len()..].split_once('(')?;
            let (parameters, rest) = rest.split_once(')')?;
            let is_case = parameters.trim().trim_end_matches(',') == "path: Path"
                && rest.starts_with(" -> None");
            let marks: Vec<_> = source[..start]
                .lines()
                .rev()
                .map_while(|line| line.strip_prefix('@'))
                .collect();
            is_case.then(|| Case {
                module: module.to_vec(),
                name: name.to_owned(),
                is_slow: marks.contains(&"slow"),
                needs_linux: marks.contains(&"linux_only"),
            })
        })
}

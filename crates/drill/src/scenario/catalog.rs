//! The built-in scenarios, and those in files of the user.

mod known_failures;

use std::ffi::OsStr;
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use glob::Pattern;

use super::file::Scenario;
use super::load::load;

use lifeboat_model::internal::{Digest, did_you_mean};
use lifeboat_spec::internal::Diagnostic;

/// The scenarios that run everywhere, and by default.
const CORE: &str = "scenarios/core";

/// Paths and texts of the built-in scenarios. They are compiled in, so that the program needs no other files.
const BUILT_IN: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/scenarios.rs"));

/// A scenario with its text.
#[derive(Debug, Clone)]
pub struct Source {
    /// The file. Built-in scenarios have their path in the project.
    pub path: PathBuf,
    /// The text, in the words of this release.
    pub text: String,
    /// The scenario.
    pub scenario: Scenario,
}

impl Source {
    /// Checks that a lab can run it. Labs give their users a password.
    pub(crate) fn check_for_lab(&self) -> Result<(), Diagnostic> {
        if !self.scenario.setup.cluster.has_operator {
            return Ok(());
        }
        let message = "a lab does not work in operator mode: remove `operator`, or run the scenario as a drill";
        Err(Diagnostic::new(&self.path, message))
    }

    /// Whether it is a built-in scenario that runs everywhere.
    pub fn is_core(&self) -> bool {
        self.path.starts_with(CORE)
    }

    /// The group: the directory of the file.
    pub fn group(&self) -> &str {
        let directory = self.path.parent().and_then(Path::file_name);
        directory.and_then(OsStr::to_str).unwrap_or_default()
    }

    /// Whether a text selects it by group, guarantee, or a pattern of names.
    fn is_selected_by(&self, text: &str) -> bool {
        let matches = || Pattern::new(text).is_ok_and(|one| one.matches(&self.scenario.name));
        self.group() == text || self.scenario.guarantee == text || matches()
    }

    /// The digest of what the drill does. Comments, descriptions and known failures are left out, so that runs stay
    /// comparable when they change. It includes the settings of server configurations, once a command has read them.
    pub fn drill_digest(&self) -> String {
        let clusters = self.scenario.setup.clusters();
        let configs = clusters.filter_map(|cluster| cluster.config.as_ref()?.digest());
        match self.text.parse::<toml::Table>() {
            Ok(mut table) => {
                let configs = configs.enumerate();
                table.extend(
                    configs.map(|(index, config)| (format!("config {index}"), config.into())),
                );
                if let Some(definitions) = &self.scenario.setup.definitions {
                    let content = definitions.digest().to_string();
                    table.insert(String::from("definitions"), content.into());
                }
                digest(table)
            }
            Err(_) => Digest::of(self.text.as_bytes()).to_string(),
        }
    }

    /// Loads the text of a scenario file.
    pub fn parse(path: &Path, text: String) -> Result<Self, Diagnostic> {
        // The parser keeps CRLF in a string of several lines, and a shell can't run such a command.
        let text = if text.contains('\r') {
            text.replace("\r\n", "\n")
        } else {
            text
        };
        let scenario = load(path, &text)?;
        let checked = scenario.check_known_steps();
        checked.map_err(|error| Diagnostic::of(path, &text, error))?;
        let upgraded = scenario.upgraded.as_ref();
        Ok(Self {
            path: path.to_owned(),
            text: upgraded.map_or(text, |file| file.text.clone()),
            scenario,
        })
    }

    /// Loads a scenario file.
    pub fn read(path: &Path) -> Result<Self, Diagnostic> {
        Self::parse(path, read_text(path)?)
    }
}

fn digest(mut scenario: toml::Table) -> String {
    for key in ["about", "guarantee", "servers"] {
        scenario.remove(key);
    }
    if let Some(toml::Value::Table(expect)) = scenario.get_mut("expect") {
        expect.remove("known");
        // Earlier runs had no limit without saying so.
        expect.retain(|key, value| key != "max_destroyed" || value.as_str() != Some("any"));
    }
    Digest::of(scenario.to_string().as_bytes()).to_string()
}

/// The built-in scenarios.
#[derive(Debug, Clone)]
pub struct Catalog {
    sources: Vec<Source>,
}

impl Catalog {
    /// Loads all built-in scenarios.
    ///
    /// # Errors
    /// If one of them is invalid. A test loads them all.
    pub fn built_in() -> Result<Self, Diagnostic> {
        let sources = BUILT_IN
            .iter()
            .map(|(path, text)| Source::parse(Path::new(path), (*text).to_owned()))
            .collect::<Result<_, _>>()?;
        Ok(Self { sources })
    }

    /// Loads the built-in scenarios that these arguments could select: none, if each argument is a `.toml` file.
    /// Loading all takes longer than starting a server.
    ///
    /// # Errors
    /// Like [`Self::built_in`].
    pub fn for_arguments(arguments: &[impl AsRef<Path>]) -> Result<Self, Diagnostic> {
        let is_file = |path: &Path| path.extension() == Some(OsStr::new("toml"));
        if !arguments.is_empty() && arguments.iter().map(AsRef::as_ref).all(is_file) {
            return Ok(Self {
                sources: Vec::new(),
            });
        }
        Self::built_in()
    }

    /// Returns the built-in scenario with this text, without loading the others.
    pub fn built_in_with_text(text: &str) -> Option<Source> {
        let (path, _) = BUILT_IN.iter().find(|(_, built_in)| *built_in == text)?;
        Source::parse(Path::new(path), text.to_owned()).ok()
    }

    /// Finds the text of a built-in scenario or a file. A file may have no steps yet.
    ///
    /// # Errors
    /// If there is neither, with a suggestion.
    pub fn text_of(name_or_file: &str) -> Result<(PathBuf, String), Diagnostic> {
        let file = Path::new(name_or_file);
        let is_named = |path: &str| Path::new(path).file_stem() == Some(file.as_os_str());
        match BUILT_IN.iter().find(|(path, _)| is_named(path)) {
            Some((path, text)) => Ok((PathBuf::from(path), (*text).to_owned())),
            None if file.exists() => Ok((file.to_owned(), read_text(file)?)),
            None => {
                let source = Self::built_in()?.find(name_or_file)?;
                Ok((source.path, source.text))
            }
        }
    }

    /// All scenarios.
    pub fn all(&self) -> &[Source] {
        &self.sources
    }

    /// Finds scenarios by name or file as [`Self::find`] does, or all built-in ones of a group (`corruption`), of a
    /// guarantee (`restore-r1`), or with a matching name (`nats-*`).
    ///
    /// # Errors
    /// If there are none, with a suggestion.
    pub fn select(&self, text: &str) -> Result<Vec<Source>, Diagnostic> {
        let selected = self.sources.iter().filter(|one| one.is_selected_by(text));
        let selected: Vec<_> = selected.cloned().collect();
        if !selected.is_empty() {
            return Ok(selected);
        }
        let groups: Vec<_> = self.sources.iter().map(Source::group).collect();
        let kinds = "scenario, group, guarantee or file";
        Ok(vec![self.find_or_suggest(text, kinds, &groups)?])
    }

    /// Finds a built-in scenario or a file.
    ///
    /// # Errors
    /// If there is neither, with a suggestion.
    pub fn find(&self, name_or_file: &str) -> Result<Source, Diagnostic> {
        self.find_or_suggest(name_or_file, "scenario or file", &[])
    }

    /// Finds a scenario or file. `kinds` and `other_names` are for the error.
    fn find_or_suggest(
        &self,
        name_or_file: &str,
        kinds: &str,
        other_names: &[&str],
    ) -> Result<Source, Diagnostic> {
        let is_named = |source: &&Source| source.scenario.name == name_or_file;
        if let Some(source) = self.sources.iter().find(is_named) {
            return Ok(source.clone());
        }
        let path = Path::new(name_or_file);
        let is_file = path.extension().is_some() || path.components().count() > 1 || path.exists();
        if is_file {
            return Source::read(path);
        }
        let names = self.sources.iter().map(|one| one.scenario.name.as_str());
        let names: Vec<_> = names.chain(other_names.iter().copied()).collect();
        let hint = did_you_mean(name_or_file, &names);
        let message = format!("unknown {kinds}; `lifeboat drill list` shows all scenarios{hint}");
        Err(Diagnostic::new(path, message))
    }
}

/// The longest scenario file. Parsing needs many times its size.
const MAX_FILE_BYTES: u64 = 1 << 20;

fn read_text(path: &Path) -> Result<String, Diagnostic> {
    let error = |message| Diagnostic::new(path, message);
    let mut bytes = Vec::new();
    let file = fs::File::open(path).map(|file| file.take(MAX_FILE_BYTES + 1));
    let read = file.and_then(|mut file| file.read_to_end(&mut bytes));
    if read.map_err(|reason| error(reason.to_string()))? as u64 > MAX_FILE_BYTES {
        let message = "a scenario has at most 1 MiB; check the path, or split the drill";
        return Err(error(String::from(message)));
    }
    String::from_utf8(bytes).map_err(|_| error(String::from("it is not UTF-8; save it as UTF-8")))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::model::{GUARANTEES, TestResult};

    #[test]
    fn every_guarantee_has_a_drill_and_every_drill_a_guarantee() {
        let catalog = Catalog::built_in().unwrap();
        let tested: BTreeSet<_> = catalog
            .all()
            .iter()
            .map(|source| &*source.scenario.guarantee)
            .collect();
        let known: BTreeSet<_> = GUARANTEES.iter().map(|guarantee| guarantee.name).collect();
        assert_eq!(tested, known);
    }

    #[test]
    fn scenarios_are_named_like_their_files() {
        for source in Catalog::built_in().unwrap().all() {
            assert_eq!(
                source.path.file_stem().unwrap().to_str(),
                Some(source.scenario.name.as_str())
            );
        }
    }

    #[test]
    fn known_failures_name_their_findings() {
        for source in Catalog::built_in().unwrap().all() {
            for known in &source.scenario.expect.known {
                let has_findings = known.result != TestResult::Fail || !known.findings.is_empty();
                assert!(has_findings, "{}: {}", source.scenario.name, known.because);
            }
        }
    }

    #[test]
    fn the_digest_ignores_known_failures() {
        let catalog = Catalog::built_in().unwrap();
        let source = catalog.find("r3-no-spare").unwrap();
        let digest = |text: String| {
            let source = Source {
                text,
                ..source.clone()
            };
            source.drill_digest()
        };
        let own = digest(source.text.clone());
        let known = "\n# a comment\n[[expect.known]]\nserver = \">=2.10\"\nresult = \"fail\"\nbecause = \"x\"\n";
        assert_eq!(digest(format!("{}{known}", source.text)), own);
        assert_ne!(
            digest(format!("{}\nmin_acknowledged = 7\n", source.text)),
            own
        );
    }

    #[test]
    fn scenarios_are_selected_by_group_guarantee_or_pattern() {
        let catalog = Catalog::built_in().unwrap();
        let names = |text: &str| -> Vec<String> {
            let found = catalog.select(text).unwrap().into_iter();
            found.map(|source| source.scenario.name).collect()
        };
        assert_eq!(names("r3-no-spare"), ["r3-no-spare"]);
        let is_core = |source: &&Source| source.is_core();
        assert_eq!(
            names("core").len(),
            catalog.all().iter().filter(is_core).count()
        );
        assert!(names("nats-*").contains(&String::from("nats-2792-rolling-wipe")));
        assert!(names("consistent-backup").len() > 3);
        let error = catalog.select("nots-*").unwrap_err().to_string();
        assert!(error.contains("drill list"), "{error}");
    }

    #[test]
    fn only_files_need_no_built_in_scenario() {
        let count = |arguments: &[&str]| Catalog::for_arguments(arguments).unwrap().all().len();
        assert_eq!(count(&["own.toml", "drills/r3-no-spare.toml"]), 0);
        assert_eq!(count(&["own.toml", "r3-*"]), BUILT_IN.len());
        assert_eq!(count(&[]), BUILT_IN.len());
    }

    #[test]
    fn similar_names_are_suggested() {
        let catalog = Catalog::built_in().unwrap();
        let message = catalog.find("r3-no-spar").unwrap_err().to_string();
        assert!(message.contains("did you mean `r3-no-spare`?"), "{message}");
        let missing = catalog.find("no/such/file.toml").unwrap_err().to_string();
        assert!(missing.starts_with("no/such/file.toml: "), "{missing}");
    }
}

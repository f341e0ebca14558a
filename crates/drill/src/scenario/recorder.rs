//! Records the steps of a lab as a scenario that reproduces it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;

use super::catalog::Source;
use super::document::Document;
use super::file::{LabKnowledge, Scenario};
use super::load::{load, load_unfinished, reload_unfinished};
use super::parts::Parts;
use super::typed_step::TypedStep;
use crate::steps::Step;
use lifeboat_spec::internal::{Diagnostic, StreamSpec, parse_fields};

/// Shorter pauses between steps are not recorded.
const MIN_PAUSE: Duration = Duration::from_millis(200);
const STREAM: &str = "[[stream]]";

/// A scenario with the steps so far.
#[derive(Debug, Clone, Default)]
pub struct ScenarioRecorder {
    path: PathBuf,
    /// Everything before the steps, one table each.
    head: Vec<String>,
    entries: Vec<Entry>,
    expect: String,
    known: LabKnowledge,
    client_streams: Vec<StreamSpec>,
}

#[derive(Debug, Clone)]
enum Entry {
    Step(TypedStep),
    /// A drill lacks the streams of clients, so this step is written as a comment.
    OnClientStream(TypedStep),
    Comment(String),
}

impl ScenarioRecorder {
    /// Starts with a scenario. Returns its steps separately: they have not run yet.
    ///
    /// # Errors
    /// If the text is not a valid scenario.
    pub fn start(path: &Path, text: &str) -> Result<(Self, Vec<String>), Diagnostic> {
        let scenario = load_unfinished(path, text)?;
        let known = LabKnowledge {
            definitions: scenario.setup.definitions.clone(),
            ..LabKnowledge::default()
        };
        let text = scenario.upgraded.as_ref().map_or(text, |file| &file.text);
        let mut parts = Parts::of_text(text);
        // Tables in other notations lose their layout.
        let head = parts.head.concat();
        let is_complete = parts.planned.len() == scenario.steps.len()
            && reload_unfinished(path, &format!("{head}\n{}", parts.expect), known.clone()).is_ok();
        if !is_complete {
            parts = Parts::of_table(text);
        }
        let recorder = Self {
            path: path.to_owned(),
            head: parts.head,
            entries: Vec::new(),
            expect: parts.expect,
            known,
            client_streams: Vec::new(),
        };
        recorder.scenario()?;
        Ok((recorder, parts.planned))
    }

    /// The file that it has started with.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The scenario with the steps so far.
    ///
    /// # Errors
    /// If the scenario is invalid.
    pub fn scenario(&self) -> Result<Scenario, Diagnostic> {
        reload_unfinished(&self.path, &self.text(), self.known.clone())
    }

    /// The scenario with its text, as a drill runs it.
    ///
    /// # Errors
    /// If the scenario is invalid.
    pub fn source(&self) -> Result<Source, Diagnostic> {
        Ok(Source {
            path: self.path.clone(),
            text: self.text(),
            scenario: self.scenario()?,
        })
    }

    /// Checks a step against the scenario so far.
    pub(crate) fn check_step(&self, step: &TypedStep) -> Result<Step, Diagnostic> {
        let error = |message: String| Diagnostic::new(step.text(), message);
        let mut with_step = self.clone();
        with_step
            .known
            .client_streams
            .clone_from(&self.client_streams);
        for entry in &mut with_step.entries {
            if let Entry::OnClientStream(earlier) = entry {
                *entry = Entry::Step(earlier.clone());
            }
        }
        with_step.push(step);
        let scenario = with_step
            .scenario()
            .map_err(|invalid| error(invalid.message))?;
        let last = scenario.steps.into_iter().next_back();
        last.ok_or_else(|| error(String::from("expected a step")))
    }

    /// Lets steps name the streams that clients have created.
    pub(crate) fn set_client_streams(&mut self, streams: Vec<StreamSpec>) {
        self.client_streams = streams;
    }

    /// Adds a step that has run.
    pub(crate) fn push_repeatable(&mut self, step: &TypedStep) {
        self.push(step);
        if !self.client_streams.is_empty() && self.scenario().is_err() {
            self.entries.pop();
            self.entries.push(Entry::OnClientStream(step.clone()));
        }
    }

    /// Adds a step.
    pub fn push(&mut self, step: &TypedStep) {
        self.entries.push(Entry::Step(step.clone()));
    }

    /// Adds the time that passed between two steps.
    pub fn push_pause(&mut self, time: Duration) {
        if time >= MIN_PAUSE {
            let tenths = time.as_millis().div_ceil(100);
            self.push(&TypedStep::new("run", format!("{}ms", tenths * 100)));
        }
    }

    /// Adds a comment.
    pub(crate) fn push_comment(&mut self, text: &str) {
        self.entries.push(Entry::Comment(text.to_owned()));
    }

    /// Records on which nodes a stream started, unless the scenario says so. The first node is the leader.
    pub(crate) fn place_stream(&mut self, stream: &str, nodes: &[String]) {
        for table in &mut self.head {
            let Some(fields) = table.strip_prefix(STREAM) else {
                continue;
            };
            let is_unplaced = parse_fields(fields)
                .is_ok_and(|fields| fields["name"] == stream && fields["nodes"].is_null());
            if is_unplaced {
                let placed = Document::after(table).fields(&json!({ "nodes": nodes }));
                *table = placed.paragraph().into_text();
                return;
            }
        }
        // A defined stream may have no table yet. A second one is invalid.
        if self.known.definitions.is_some() {
            let table = json!({ "stream": [{ "name": stream, "nodes": nodes }] });
            let table = Document::default().tables(&table).paragraph();
            self.head.push(table.into_text());
            if self.scenario().is_err() {
                self.head.pop();
            }
        }
    }

    /// The text of the scenario file.
    pub fn text(&self) -> String {
        let mut file = Document::after(&self.head.concat());
        for entry in &self.entries {
            file = match entry {
                Entry::Step(step) => file.step(step),
                Entry::OnClientStream(step) => {
                    file.comment(&format!("On a stream of a client: {}", step.text()))
                }
                Entry::Comment(text) => file.comment(text),
            };
        }
        file.paragraph().into_text() + &self.expect
    }

    /// Checks whether a drill can run it.
    ///
    /// # Errors
    /// Why not, such as missing steps.
    pub fn check(&self) -> Result<(), Diagnostic> {
        load(&self.path, &self.text()).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Catalog;

    fn push(recorder: &mut ScenarioRecorder, step: &str) {
        recorder.push(&TypedStep::parse(step).unwrap());
    }

    #[test]
    fn recording_the_steps_of_a_drill_reproduces_it() {
        for source in Catalog::built_in().unwrap().all() {
            let (mut recorder, planned) =
                ScenarioRecorder::start(&source.path, &source.text).unwrap();
            let path = &source.path;
            assert_eq!(planned.len(), source.scenario.steps.len(), "{path:?}");
            for step in &planned {
                push(&mut recorder, step);
            }
            recorder.check().unwrap();
            let digest = recorder.source().unwrap().drill_digest();
            assert_eq!(digest, source.drill_digest(), "{path:?}");
        }
    }

    #[test]
    fn all_notations_of_tables_are_accepted() {
        let head = "name = \"x\"\nguarantee = \"x\"\nabout = \"x\"\n";
        let stream = "[[stream]]\nname = \"S\"\nsubjects = [\"s\"]\n";
        for text in [
            format!(
                "{head}{stream}[[step]]\n[step.kill]\nnode = \"n1\"\n[ expect ]\nlost = \"nothing\"\n"
            ),
            format!(
                "{head}step = [{{ kill = {{ node = \"n1\" }} }}]\n{stream}[expect]\nlost = \"nothing\"\n"
            ),
        ] {
            let (mut recorder, planned) =
                ScenarioRecorder::start(Path::new("x.toml"), &text).unwrap();
            assert_eq!(planned, ["kill = { node = \"n1\" }"], "{text}");
            push(&mut recorder, &planned[0]);
            recorder.place_stream("S", &[String::from("n2")]);
            recorder.check().unwrap();
            assert_eq!(recorder.scenario().unwrap().setup.streams[0].nodes, ["n2"]);
        }
    }

    #[test]
    fn invalid_steps_are_rejected() {
        let catalog = Catalog::built_in().unwrap();
        let source = catalog.find("r3-leader-replaced").unwrap();
        let (recorder, _) = ScenarioRecorder::start(&source.path, &source.text).unwrap();
        for (step, expected) in [
            ("kill = { node = \"n9\" }", "unknown node `n9`"),
            ("kil = { node = \"n1\" }", "did you mean `kill`?"),
            ("kill = { node = \"n1\"", "kill = { node = \"n1\": "),
            ("run = \"1s\"\nrun = \"2s\"", "duplicate key"),
            ("", "expected one step"),
            ("[expect]\nlost = \"all\"", "unknown"),
        ] {
            let checked = TypedStep::parse(step).and_then(|step| recorder.check_step(&step));
            let message = checked.unwrap_err().to_string();
            assert!(message.contains(expected), "{step}: {message}");
        }
        let message = recorder.check().unwrap_err().to_string();
        assert!(message.contains("needs steps"), "{message}");
    }
}

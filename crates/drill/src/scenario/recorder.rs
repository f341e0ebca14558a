//! Records the steps of a lab as a scenario that reproduces it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use toml::{Table, Value};

use super::catalog::Source;
use super::file::{LabKnowledge, Scenario};
use super::load::{load, load_unfinished, reload_unfinished};
use super::parts::{Parts, STEP};
use super::short_form::main_field;
use crate::spec::{Diagnostic, NodeSelector, StreamSpec};
use crate::steps::Step;

/// Shorter pauses between steps are not recorded.
const MIN_PAUSE: Duration = Duration::from_millis(200);
/// Begins the comment that stands for a step on a stream which a replay lacks.
const ON_CLIENT_STREAM: &str = "# On a stream of a client: ";
const STREAM: &str = "[[stream]]";

/// A scenario with the steps so far.
#[derive(Debug, Clone, Default)]
pub struct ScenarioRecorder {
    path: PathBuf,
    /// Everything before the steps, one table each.
    head: Vec<String>,
    /// Steps and comments, each with its line ending.
    steps: Vec<String>,
    expect: String,
    known: LabKnowledge,
    client_streams: Vec<StreamSpec>,
}

/// A step as a user typed it, such as `kill = { node = "leader of ORDERS" }`.
#[derive(Debug, Clone)]
pub struct TypedStep {
    name: String,
    value: Value,
}

impl TypedStep {
    /// Parses a step.
    ///
    /// # Errors
    /// If the text is not one TOML key with its value.
    pub fn parse(text: &str) -> Result<Self, Diagnostic> {
        let error = |message: &str| Diagnostic {
            path: PathBuf::from(text.trim()),
            position: None,
            message: message.to_owned(),
        };
        let table: Table = text
            .parse()
            .map_err(|invalid: toml::de::Error| error(invalid.message()))?;
        let mut steps = table.into_iter();
        let (Some((name, mut value)), None) = (steps.next(), steps.next()) else {
            return Err(error("expected one step, such as kill = { node = \"n2\" }"));
        };
        if !value.is_table()
            && let Some(field) = main_field(&name)
        {
            value = Value::Table(Table::from_iter([(field.to_owned(), value)]));
        }
        Ok(Self { name, value })
    }

    /// Creates a step from its fields.
    pub fn new(name: &str, value: Value) -> Self {
        Self {
            name: name.to_owned(),
            value,
        }
    }

    /// The name of the step, such as `kill`.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// The selectors that name a role instead of a node.
    pub(crate) fn roles(&self) -> Vec<NodeSelector> {
        let mut roles = Vec::new();
        let mut value = self.value.clone();
        for_each_role(&mut value, &mut |_, role| roles.push(role));
        roles
    }

    /// A field with a text.
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        self.value.get(name)?.as_str()
    }

    /// The one or more nodes in the field `node`.
    pub(crate) fn nodes(&self) -> Vec<String> {
        let mut nodes = Vec::new();
        if let Some(field) = self.value.get("node") {
            for_each_text(&mut field.clone(), &mut |node| nodes.push(node.clone()));
        }
        nodes
    }

    /// Whether it names one of these nodes.
    pub(crate) fn mentions(&self, nodes: &[String]) -> bool {
        let mut is_mentioned = false;
        for_each_text(&mut self.value.clone(), &mut |text| {
            is_mentioned |= nodes.contains(text)
        });
        is_mentioned
    }

    /// Replaces roles by the names of nodes.
    pub(crate) fn replace_roles(&mut self, node_of: impl Fn(&NodeSelector) -> Option<String>) {
        for_each_role(&mut self.value, &mut |text, role| {
            if let Some(node) = node_of(&role) {
                *text = node;
            }
        });
    }

    /// The text in a scenario file: the subject first, then other fields, then the name for later steps.
    pub fn text(&self) -> String {
        let Value::Table(fields) = &self.value else {
            return format!("{} = {}", self.name, self.value);
        };
        let rank = |field: &str| match field {
            "node" | "stream" | "backup" => 0,
            "as" => 2,
            _ => 1,
        };
        let mut fields: Vec<_> = fields.iter().collect();
        fields.sort_by_key(|(field, _)| rank(field));
        let fields: Vec<_> = fields
            .iter()
            .map(|(field, value)| format!("{field} = {value}"))
            .collect();
        match &*fields.join(", ") {
            "" => format!("{} = {{}}", self.name),
            fields => format!("{} = {{ {fields} }}", self.name),
        }
    }
}

/// Visits every string that selects a node by its role. No other value looks like one.
fn for_each_role(value: &mut Value, visit: &mut impl FnMut(&mut String, NodeSelector)) {
    for_each_text(value, &mut |text| {
        let role = NodeSelector::parse(text).ok();
        if let Some(role) = role.filter(NodeSelector::is_role) {
            visit(text, role);
        }
    });
}

/// Visits every string.
fn for_each_text(value: &mut Value, visit: &mut impl FnMut(&mut String)) {
    match value {
        Value::String(text) => visit(text),
        Value::Array(values) => {
            let values = values.iter_mut();
            values.for_each(|value| for_each_text(value, visit));
        }
        Value::Table(fields) => {
            let fields = fields.iter_mut();
            fields.for_each(|(_, value)| for_each_text(value, visit));
        }
        Value::Integer(_) | Value::Float(_) | Value::Boolean(_) | Value::Datetime(_) => {}
    }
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
            steps: Vec::new(),
            expect: parts.expect,
            known,
            client_streams: Vec::new(),
        };
        recorder.scenario()?;
        Ok((recorder, parts.planned))
    }

    /// The file that it has started with.
    #[doc(hidden)]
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
        let error = |message: String| Diagnostic {
            path: PathBuf::from(step.text()),
            position: None,
            message,
        };
        let mut with_step = self.clone();
        with_step
            .known
            .client_streams
            .clone_from(&self.client_streams);
        for text in &mut with_step.steps {
            if let Some(earlier) = text.strip_prefix(ON_CLIENT_STREAM) {
                *text = format!("{STEP}\n{}", earlier.replace("\n# ", "\n"));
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

    /// Adds a step that has run. A drill lacks the streams of clients, so a step on one of them becomes a comment.
    pub(crate) fn push_repeatable(&mut self, step: &TypedStep) {
        self.push(step);
        if !self.client_streams.is_empty() && self.scenario().is_err() {
            self.steps.pop();
            self.steps.push(format!(
                "{ON_CLIENT_STREAM}{}\n",
                step.text().replace('\n', "\n# ")
            ));
        }
    }

    /// Adds a step.
    pub fn push(&mut self, step: &TypedStep) {
        self.steps.push(format!("{STEP}\n{}\n\n", step.text()));
    }

    /// Adds the time that passed between two steps.
    pub fn push_pause(&mut self, time: Duration) {
        if time >= MIN_PAUSE {
            let tenths = time.as_millis().div_ceil(100);
            let time = Value::from(format!("{}ms", tenths * 100));
            self.push(&TypedStep::new("run", time));
        }
    }

    /// Adds a comment.
    pub fn push_comment(&mut self, text: &str) {
        for line in text.lines() {
            self.steps.push(format!("# {line}\n"));
        }
    }

    /// Records on which nodes a stream started, unless the scenario says so. The first node is the leader.
    pub(crate) fn place_stream(&mut self, stream: &str, nodes: &[String]) {
        for table in &mut self.head {
            let Some(fields) = table.strip_prefix(STREAM) else {
                continue;
            };
            let is_it = fields.parse::<Table>().is_ok_and(|fields| {
                fields.get("name").and_then(Value::as_str) == Some(stream)
                    && !fields.contains_key("nodes")
            });
            if is_it {
                let nodes = Value::from(nodes.to_vec());
                *table = format!("{STREAM}{}\nnodes = {nodes}\n\n", fields.trim_end());
                return;
            }
        }
        // A defined stream may have no table yet. A second one is invalid.
        if self.known.definitions.is_some() {
            let (name, nodes) = (Value::from(stream), Value::from(nodes.to_vec()));
            (self.head).push(format!("\n{STREAM}\nname = {name}\nnodes = {nodes}\n\n"));
            if self.scenario().is_err() {
                self.head.pop();
            }
        }
    }

    /// The text of the scenario file.
    pub fn text(&self) -> String {
        let (head, steps) = (self.head.concat(), self.steps.concat());
        format!("{}\n\n{steps}{}", head.trim_end(), self.expect)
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
    fn a_short_step_names_its_node() {
        assert_eq!(TypedStep::parse("kill = 'n2'").unwrap().nodes(), ["n2"]);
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

    #[test]
    fn roles_are_replaced_by_node_names() {
        let step = "partition = { from = \"n1\", node = [\"leader of S\", \"victim\"] }";
        let mut step = TypedStep::parse(step).unwrap();
        assert_eq!(step.roles(), [NodeSelector::LeaderOf(String::from("S"))]);
        step.replace_roles(|_| Some(String::from("n2")));
        assert_eq!(
            step.text(),
            "partition = { node = [\"n2\", \"victim\"], from = \"n1\" }"
        );
    }
}

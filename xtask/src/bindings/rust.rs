//! The methods of `RunningDrill`: `kill(node)`, and `kill_with(node, options)` if the step has optional fields.

use std::slice;

use super::method::{Kind, Method, NOTICE, Parameter, Returns, comment, pascal_case};
use super::topics::TOPICS;

/// `embedded/steps.rs` has methods with these names, which take or return more than the step does.
const SHORTCUTS: [&str; 8] = [
    "backup",
    "backup_account",
    "copy_disk",
    "power_off",
    "restore",
    "roll_back",
    "update",
    "wait_leader_change",
];

const ABOUT: &str = "The optional fields of steps, for methods such as [`RunningDrill::kill_with`], and their choices.";
const HEAD: &str = r#"
use std::time::Duration;

use super::error::Result;
use super::node::Node;
use super::running::RunningDrill;
use super::step_fields::Fields;
use super::stream::Setting;
use lifeboat_spec::internal::Fault;

pub use crate::environment::ClientKind as WorkloadPart;
pub use crate::steps::{Corruption, Direction, Key, Part as StorePart};
pub use lifeboat_spec::internal::{ExistingStream as IfExists, HostTools, MessageKind};
"#;

pub(super) fn file(methods: &[Method]) -> String {
    let starts_topic = |method: &Method| TOPICS.iter().any(|topic| topic.first_step == method.step);
    let groups = methods.chunk_by(|_, next| !starts_topic(next));
    let mut items: Vec<_> = groups
        .zip(TOPICS)
        .map(|(group, topic)| {
            let functions: Vec<_> = group.iter().flat_map(functions_of).collect();
            format!(
                "{}impl RunningDrill {{\n{}}}\n",
                topic.comment(),
                functions.join("\n")
            )
        })
        .collect();

    for method in methods {
        let options = method.options_with_more_nodes();
        if !options.is_empty() {
            items.push(options_type(method, &options_name(method), &options));
        }
    }
    format!("//! {ABOUT}\n\n// {NOTICE}\n{HEAD}\n{}", items.join("\n"))
}

fn functions_of(method: &Method) -> impl Iterator<Item = String> {
    let plain = (!SHORTCUTS.contains(&method.name)).then(|| function(method, None));
    let has_options = !method.options_with_more_nodes().is_empty();
    let with_options = has_options.then(|| function(method, Some(&options_name(method))));
    plain.into_iter().chain(with_options)
}

fn options_name(method: &Method) -> String {
    format!("{}Options", pascal_case(method.name))
}

fn choice_name(parameter: &Parameter) -> String {
    let name = match parameter.key.as_str() {
        "kind" => "message_kind",
        "what" => "store_part",
        "how" => "corruption",
        "only" => "workload_part",
        key => key,
    };
    pascal_case(name)
}

fn function(method: &Method, options_type: Option<&str>) -> String {
    let mut parameters = vec![String::from("&mut self")];
    parameters.extend(method.required.iter().map(declaration));
    parameters.extend(options_type.map(|name| format!("options: {name}")));
    let (suffix, start) = match options_type {
        Some(_) => ("_with", "options.0"),
        None => ("", "Fields::default()"),
    };
    // The helper sets the node, after it has resolved its role.
    let others = method
        .required
        .iter()
        .filter(|parameter| parameter.key != "node");
    let fields = String::from(start) + &others.map(setter_call).collect::<String>();
    let (result, helper, node) = match method.returns {
        Returns::Nothing => ("Result", "run_step", ""),
        Returns::SelectedNode => ("Result<Node>", "run_on_node", "node.into(), "),
        Returns::NewNode => ("Result<Node>", "run_for_new_node", ""),
    };
    let mut paragraphs = method.paragraphs.clone();
    let required = method.required.iter();
    paragraphs
        .extend(required.map(|parameter| format!("`{}`: {}", parameter.name, parameter.about)));
    format!(
        "{}    pub async fn {}{suffix}({}) -> {result} {{\n        self.{helper}({:?}, {node}{fields}).await\n    }}\n",
        comment("    /// ", &paragraphs),
        method.name,
        parameters.join(", "),
        method.step,
    )
}

fn options_type(method: &Method, name: &str, options: &[Parameter]) -> String {
    let setter = |option: &Parameter| {
        format!(
            "\n{}    pub fn {}(self, {}) -> Self {{\n        Self(self.0{})\n    }}\n",
            comment("    /// ", slice::from_ref(&option.about)),
            option.name,
            declaration(option),
            setter_call(option),
        )
    };
    format!(
        "/// The options of [`RunningDrill::{}_with`].\n#[derive(Debug, Clone, Default)]\n#[must_use]\npub struct {name}(Fields);\n\n\
         impl {name} {{\n    /// Returns the defaults.\n    pub fn new() -> Self {{\n        Self::default()\n    }}\n{}}}\n",
        method.name,
        options.iter().map(setter).collect::<String>(),
    )
}

fn declaration(parameter: &Parameter) -> String {
    let (rust_type, _) = type_and_setter(parameter);
    format!("{}: {rust_type}", parameter.name)
}

fn setter_call(parameter: &Parameter) -> String {
    let (_, setter) = type_and_setter(parameter);
    format!(".{setter}({:?}, {})", parameter.key, parameter.name)
}

/// The setters are those of `Fields`.
fn type_and_setter(parameter: &Parameter) -> (String, &'static str) {
    let (rust_type, setter) = match parameter.kind {
        Kind::Choice(_) => return (format!("&{}", choice_name(parameter)), "choice"),
        Kind::Flag => ("bool", "flag"),
        Kind::Number => ("u64", "number"),
        Kind::Duration => ("Duration", "duration"),
        Kind::Text => ("&str", "text"),
        Kind::Texts => ("impl IntoIterator<Item = impl Into<String>>", "texts"),
        Kind::Node | Kind::MainNodes => ("impl Into<Node>", "node"),
        Kind::Nodes => ("impl IntoIterator<Item = impl Into<Node>>", "nodes"),
        Kind::Settings => (
            "impl IntoIterator<Item = (impl Into<String>, impl Into<Setting>)>",
            "settings",
        ),
    };
    (rust_type.to_owned(), setter)
}

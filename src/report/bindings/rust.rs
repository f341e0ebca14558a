//! The methods of `RunningDrill`: `kill(node)`, and `kill_with(node, options)` if the step has optional fields.

use std::slice;

use super::method::{Kind, Method, NOTICE, Parameter, Returns, comment, pascal_case};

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

const ABOUT: &str =
    "The optional fields of steps, for methods such as [`RunningDrill::kill_with`].";
const HEAD: &str = r#"
use std::time::Duration;

use super::error::Result;
use super::node::Node;
use super::running::RunningDrill;
use super::step_fields::Fields;
use super::stream::Setting;

/// The steps of scenario files. Each fails like [`Self::step`].
impl RunningDrill {
"#;

pub(super) fn file(methods: &[Method]) -> String {
    let (mut functions, mut types) = (Vec::new(), Vec::new());
    for method in methods {
        let options = method.options_with_more_nodes();
        if !SHORTCUTS.contains(&method.name) {
            functions.push(function(method, None));
        }
        if !options.is_empty() {
            let name = format!("{}Options", pascal_case(method.name));
            functions.push(function(method, Some(&name)));
            types.push(options_type(method, &name, &options));
        }
    }
    format!(
        "//! {ABOUT}\n\n// {NOTICE}\n{HEAD}{}}}\n\n{}",
        functions.join("\n"),
        types.join("\n")
    )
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
    let describe =
        |parameter: &Parameter| format!("`{}`: {}", parameter.name, parameter.about_with_choices());
    paragraphs.extend(method.required.iter().map(describe));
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
            comment("    /// ", slice::from_ref(&option.about_with_choices())),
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
    let (rust_type, _) = type_and_setter(&parameter.kind);
    format!("{}: {rust_type}", parameter.name)
}

fn setter_call(parameter: &Parameter) -> String {
    let (_, setter) = type_and_setter(&parameter.kind);
    format!(".{setter}({:?}, {})", parameter.key, parameter.name)
}

/// The setters are those of `Fields`.
fn type_and_setter(kind: &Kind) -> (&'static str, &'static str) {
    match kind {
        Kind::Flag => ("bool", "flag"),
        Kind::Number => ("u64", "number"),
        Kind::Duration => ("Duration", "duration"),
        Kind::Text | Kind::Choice(_) => ("&str", "text"),
        Kind::Texts => ("impl IntoIterator<Item = impl Into<String>>", "texts"),
        Kind::Node | Kind::MainNodes => ("impl Into<Node>", "node"),
        Kind::Nodes => ("impl IntoIterator<Item = impl Into<Node>>", "nodes"),
        Kind::Settings => (
            "impl IntoIterator<Item = (impl Into<String>, impl Into<Setting>)>",
            "settings",
        ),
    }
}

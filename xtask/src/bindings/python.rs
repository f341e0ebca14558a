//! The methods of the Python client, formatted as ruff does. Optional fields are keyword arguments.

use std::fmt::Write as _;

use super::method::{Kind, Method, NOTICE, Parameter, Returns, comment, quoted};
use lifeboat_spec::internal::{FAULTS, Fault, SERVICE_FAULTS};

const INDENT: &str = "        ";
const MAX_LINE: usize = 88;

const HEAD: &str = r#""""The steps of scenario files as methods."""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from typing import Literal

from ._values import Duration, duration_text


class Steps(ABC):
    """Each step raises `StepFailed` if the cluster does not behave as expected."""

    @abstractmethod
    async def step(self, name: str, fields: object = None) -> list[str]: ...
"#;

pub(super) fn file(methods: &[Method]) -> String {
    let functions = String::from_iter(methods.iter().map(function));
    let list = |faults: &[Fault]| {
        Vec::from_iter(faults.iter().map(|fault| format!("    \"{fault}\",\n"))).concat()
    };
    let (faults, of_service) = (list(FAULTS), list(SERVICE_FAULTS));
    format!(
        "# {NOTICE}\n{HEAD}{functions}\n\nFAULTS: tuple[str, ...] = (\n{faults})\n\"\"\"The standard faults, for `Drill.during`.\"\"\"\n\n\
         SERVICE_FAULTS: tuple[str, ...] = (\n{of_service})\n\"\"\"The faults of a service that the drill starts as an `app`.\"\"\"\n"
    )
}

fn function(method: &Method) -> String {
    let mut parameters = vec![String::from("self")];
    parameters.extend(
        method
            .required
            .iter()
            .map(|parameter| declaration(parameter, "")),
    );
    if !method.optional.is_empty() {
        parameters.push(String::from("*"));
    }
    parameters.extend(
        method
            .optional
            .iter()
            .map(|parameter| match parameter.kind == Kind::Flag {
                true => declaration(parameter, " = False"),
                false => declaration(parameter, " | None = None"),
            }),
    );
    let (result, call) = match method.returns {
        Returns::Nothing => (
            "None",
            format!("await self.step({:?}, fields)", method.step),
        ),
        Returns::SelectedNode | Returns::NewNode => (
            "str",
            format!("return (await self.step({:?}, fields))[0]", method.step),
        ),
    };
    format!(
        "\n    async def {}(\n{}    ) -> {result}:\n{}{INDENT}fields{}\n{INDENT}{call}\n",
        method.name,
        lines(INDENT, &parameters),
        docstring(method),
        fields(method),
    )
}

fn docstring(method: &Method) -> String {
    let mut paragraphs = method.paragraphs.clone();
    let parameters = method.required.iter().chain(&method.optional);
    paragraphs.extend(
        parameters.map(|parameter| format!(":param {}: {}", name_of(parameter), parameter.about)),
    );
    paragraphs[0].insert_str(0, "\"\"\"");
    let text = comment(INDENT, &paragraphs);
    match text.lines().count() {
        1 => format!("{}\"\"\"\n", text.trim_end()),
        _ => format!("{text}{INDENT}\"\"\"\n"),
    }
}

/// Returns the rest of the statement that begins with `fields`.
fn fields(method: &Method) -> String {
    let parameters: Vec<_> = method.required.iter().chain(&method.optional).collect();
    let entry = |parameter: &&Parameter| format!("{:?}: {}", parameter.key, value_of(parameter));
    match parameters[..] {
        [] => String::from(" = None"),
        [only] if only.key.is_empty() => format!(" = {}", value_of(only)),
        _ => {
            let entries = Vec::from_iter(parameters.iter().map(entry));
            format!(
                " = {{\n{}{INDENT}}}",
                lines(&format!("{INDENT}    "), &entries)
            )
        }
    }
}

/// With a comma after the last item, ruff keeps one item on each line.
fn lines(indent: &str, items: &[String]) -> String {
    items.iter().fold(String::new(), |mut text, item| {
        // Writing to a `String` never fails.
        let _written = writeln!(text, "{indent}{item},");
        text
    })
}

fn declaration(parameter: &Parameter, default: &str) -> String {
    let name = name_of(parameter);
    let python_type = match &parameter.kind {
        Kind::Flag => "bool",
        Kind::Number => "int",
        Kind::Duration => "Duration",
        Kind::Text | Kind::Node => "str",
        Kind::Choice(words) => &literal(&name, words),
        Kind::Texts => "Sequence[str]",
        Kind::MainNodes | Kind::Nodes => "str | Sequence[str]",
        Kind::Settings => "Mapping[str, object]",
    };
    match default
        .strip_prefix(' ')
        .filter(|_| python_type.contains('\n'))
    {
        Some(alternative) => format!("{name}: {python_type}\n{INDENT}{alternative}"),
        None => format!("{name}: {python_type}{default}"),
    }
}

fn literal(name: &str, words: &[String]) -> String {
    let one_line = format!("Literal[{}]", quoted(words));
    if format!("{INDENT}{name}: {one_line},").len() <= MAX_LINE {
        return one_line;
    }
    let words = Vec::from_iter(words.iter().map(|word| format!("{word:?}")));
    format!(
        "Literal[\n{}{INDENT}]",
        lines(&format!("{INDENT}    "), &words)
    )
}

fn name_of(parameter: &Parameter) -> String {
    match parameter.name.as_str() {
        "from" => String::from("from_"),
        name => name.to_owned(),
    }
}

/// The lab takes `None` as not set, so a flag is sent only if it is true.
fn value_of(parameter: &Parameter) -> String {
    let name = name_of(parameter);
    if parameter.kind == Kind::Duration {
        format!("duration_text({name})")
    } else if parameter.kind == Kind::Flag {
        format!("{name} or None")
    } else {
        name
    }
}

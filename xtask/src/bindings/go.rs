//! The methods of the Go client, formatted as gofmt does. The optional fields of a step are a struct.

use super::method::{Kind, Method, NOTICE, Parameter, Returns, comment, pascal_case};
use lifeboat_spec::internal::{FAULTS, Fault, SERVICE_FAULTS};

pub(super) fn file(methods: &[Method]) -> String {
    let functions: String = methods.iter().map(function).collect();
    let list = |faults: &[Fault]| {
        Vec::from_iter(faults.iter().map(|fault| format!("\t\"{fault}\",\n"))).concat()
    };
    let (faults, of_service) = (list(FAULTS), list(SERVICE_FAULTS));
    let faults = format!(
        "// Faults are the standard faults, for [Drill.During].\nvar Faults = []string{{\n{faults}}}\n\n\
         // ServiceFaults are the faults of a service that the drill starts as an app.\nvar ServiceFaults = []string{{\n{of_service}}}\n"
    );
    format!("// {NOTICE}\n\npackage lifeboat\n\nimport \"time\"\n\n{faults}{functions}")
}

fn function(method: &Method) -> String {
    let name = pascal_case(method.name);
    let options = method.options_with_more_nodes();
    let declare =
        |parameter: &Parameter| format!("{} {}", parameter.name, type_of(&parameter.kind));
    let mut parameters = Vec::from_iter(method.required.iter().map(declare));
    let (mut options_type, mut given_options) = (String::new(), "nil");
    if !options.is_empty() {
        parameters.push(format!("options ...{name}Options"));
        options_type = options_struct(&name, &options);
        given_options = "options";
    }
    let entry = |parameter: &Parameter| format!("{:?}: {}", parameter.key, parameter.name);
    let required = Vec::from_iter(method.required.iter().map(entry)).join(", ");
    let call = format!(
        "d.run({:?}, Fields{{{required}}}, {given_options})",
        method.step
    );
    let (result, statement) = match method.returns {
        Returns::Nothing => ("", call),
        Returns::SelectedNode | Returns::NewNode => (" string", format!("return {call}[0]")),
    };
    format!(
        "{options_type}\n{}func (d *Drill) {name}({}){result} {{\n\td.t.Helper()\n\t{statement}\n}}\n",
        documentation(method, &name),
        parameters.join(", "),
    )
}

/// Go's documentation begins with the name of the function.
fn documentation(method: &Method, name: &str) -> String {
    let mut paragraphs = method.paragraphs.clone();
    paragraphs[0].insert_str(0, &format!("{name} runs the step {:?}. ", method.step));
    let describe =
        |parameter: &Parameter| format!("{}: {}", parameter.name, parameter.about_with_choices());
    paragraphs.extend(method.required.iter().map(describe));
    comment("// ", &paragraphs)
}

fn options_struct(method: &str, options: &[Parameter]) -> String {
    let field = |option: &Parameter| {
        format!(
            "{}\t{} {} `step:{:?}`\n",
            comment("\t// ", &[option.about_with_choices()]),
            pascal_case(&option.name),
            type_of(&option.kind),
            option.key,
        )
    };
    format!(
        "\n// {method}Options are the optional fields of [Drill.{method}].\ntype {method}Options struct {{\n{}}}\n",
        options.iter().map(field).collect::<String>()
    )
}

fn type_of(kind: &Kind) -> &'static str {
    match kind {
        Kind::Flag => "bool",
        Kind::Number => "int",
        Kind::Duration => "time.Duration",
        Kind::Text | Kind::Choice(_) | Kind::Node | Kind::MainNodes => "string",
        Kind::Texts | Kind::Nodes => "[]string",
        Kind::Settings => "Fields",
    }
}

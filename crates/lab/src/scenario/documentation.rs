//! Describes scenario files from their shape. The reference, the help texts and the commands of labs use it.

use lifeboat_drill::internal::scenario::{Field, STEP_SHAPE, Shape, schema};
use lifeboat_drill::internal::steps::{STEPS, StepKind};

/// The documentation of a table in a scenario file.
#[derive(Debug, Clone)]
pub struct TableDocumentation {
    /// The header in scenario files, such as `[cluster]`, or an empty text for the top level.
    pub header: String,
    /// Its fields: required ones first.
    pub fields: Vec<FieldDocumentation>,
}

/// The documentation of a step.
#[derive(Debug, Clone)]
pub struct StepDocumentation {
    /// The kind of step.
    pub kind: StepKind,
    /// What it does, in one line.
    pub about: String,
    /// More details, or an empty text.
    pub details: String,
    /// Its fields: required ones first.
    pub fields: Vec<FieldDocumentation>,
}

/// The documentation of a field.
#[derive(Debug, Clone)]
pub struct FieldDocumentation {
    /// The key in scenario files. It is empty if the step has a single value instead of fields.
    pub name: String,
    /// What it means, in one line.
    pub about: String,
    /// Whether it is required.
    pub is_required: bool,
    /// What it takes.
    pub value: ValueKind,
}

/// What a field takes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ValueKind {
    /// `true` or `false`; the default is `false`.
    Flag,
    /// A number.
    Number,
    /// One of some words.
    Choice(Vec<String>),
    /// A text of a certain kind, such as a node or a duration.
    Text(String),
    /// A text or a list of texts.
    OneOrMore(String),
    /// A list of texts.
    List(String),
    /// A table of fields of a configuration.
    Table,
}

/// Describes all tables except the steps.
pub fn describe_tables() -> Vec<TableDocumentation> {
    describe_table("", String::new(), &Shape::of(&schema()))
}

/// Describes a table, and then the tables in it. `[recovery_cluster]` has the fields of `[cluster]`.
fn describe_table(prefix: &str, header: String, table: &Shape) -> Vec<TableDocumentation> {
    let (mut plain, mut tables) = (Vec::new(), Vec::new());
    for field in required_first(table) {
        let path = format!("{prefix}{}", field.name);
        let (header, shape) = if let Shape::List(item) = &field.shape {
            (format!("[[{path}]]"), &**item)
        } else {
            (format!("[{path}]"), &field.shape)
        };
        if ["step", "recovery_cluster"].contains(&path.as_str()) {
            continue;
        }
        if let Shape::Table(_) = shape {
            tables.extend(describe_table(&format!("{path}."), header, shape));
        } else {
            plain.push(describe_field(field));
        }
    }
    tables.insert(
        0,
        TableDocumentation {
            header,
            fields: plain,
        },
    );
    tables
}

/// Describes all steps, in the order of the registry.
pub fn describe_steps() -> Vec<StepDocumentation> {
    let describe = |kind: &StepKind| Some(describe_step(*kind, STEP_SHAPE.field(kind.name)?));
    STEPS.iter().filter_map(describe).collect()
}

fn describe_step(kind: StepKind, step: &Field) -> StepDocumentation {
    let mut paragraphs = step.description.split("\n\n").map(one_line);
    let fields = if let Shape::Text(title) = &step.shape {
        vec![FieldDocumentation {
            name: String::new(),
            about: title.clone(),
            is_required: true,
            value: value_kind(&step.shape),
        }]
    } else {
        required_first(&step.shape).map(describe_field).collect()
    };
    StepDocumentation {
        kind,
        about: paragraphs.next().unwrap_or_default(),
        details: paragraphs.collect::<Vec<_>>().join("\n\n"),
        fields,
    }
}

fn required_first(table: &Shape) -> impl Iterator<Item = &Field> {
    let mut fields: Vec<_> = table.fields().iter().collect();
    fields.sort_by_key(|field| !field.is_required);
    fields.into_iter()
}

/// The range of a number stands before its default.
fn describe_field(field: &Field) -> FieldDocumentation {
    let mut about = one_line(&field.description);
    if let Some(range) = &field.range {
        let position = about.find(" [default").unwrap_or(about.len());
        about.insert_str(
            position,
            &format!(" ({} to {})", range.start(), range.end()),
        );
    }
    FieldDocumentation {
        name: field.name.clone(),
        about,
        is_required: field.is_required,
        value: value_kind(&field.shape),
    }
}

fn value_kind(shape: &Shape) -> ValueKind {
    match shape {
        Shape::Flag => ValueKind::Flag,
        Shape::Number => ValueKind::Number,
        Shape::Word(words) => ValueKind::Choice(words.clone()),
        Shape::Text(kind) => ValueKind::Text(kind.clone()),
        Shape::List(item) if matches!(**item, Shape::List(_)) => {
            ValueKind::List(String::from("list"))
        }
        Shape::List(_) => ValueKind::List(String::from("name")),
        Shape::Table(_) | Shape::Map(_) | Shape::Step(_) | Shape::Any => ValueKind::Table,
        Shape::Either(shapes) => match shapes.as_slice() {
            [Shape::Text(kind), Shape::List(_)] => ValueKind::OneOrMore(kind.clone()),
            _ => shapes.first().map_or(ValueKind::Table, value_kind),
        },
    }
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(name: &str) -> StepDocumentation {
        let mut steps = describe_steps().into_iter();
        steps.find(|step| step.kind.name == name).unwrap()
    }

    #[test]
    fn every_step_and_field_is_documented() {
        let steps = describe_steps();
        assert_eq!(steps.len(), STEPS.len());
        for step in &steps {
            let name = step.kind.name;
            assert!(!step.about.is_empty(), "{name}");
            for field in &step.fields {
                assert!(!field.about.is_empty(), "{name}.{}", field.name);
            }
        }
    }

    #[test]
    fn fields_have_the_kind_of_their_value() {
        let kinds = |name: &str| -> Vec<_> {
            let fields = step(name).fields.into_iter();
            fields.map(|field| (field.name, field.value)).collect()
        };
        let text = |kind: &str| ValueKind::Text(kind.to_owned());
        let named = |name: &str, value| (name.to_owned(), value);
        assert_eq!(
            kinds("kill"),
            [
                named("node", text("node")),
                named("as", text("name")),
                named("wipe", ValueKind::Flag)
            ]
        );
        assert_eq!(kinds("run"), [named("", text("duration"))]);
        let partition = kinds("partition");
        assert_eq!(partition[0].1, ValueKind::OneOrMore(String::from("node")));
        let directions = ["both", "out", "in"].map(str::to_owned);
        assert!(partition.contains(&named("direction", ValueKind::Choice(directions.into()))));
        assert!(kinds("update").contains(&named("config", ValueKind::Table)));
    }
}

//! What each place of a scenario file takes. It is read from the JSON schema, so a new field needs no entry here.

use std::ops::RangeInclusive;

use schemars::Schema;
use serde_json::Value;

#[derive(Debug)]
pub enum Shape {
    /// A value that the schema does not describe, such as a field of a stream configuration.
    Any,
    Flag,
    /// A whole number that is not negative.
    Number,
    /// A text of a kind, such as `duration`.
    Text(String),
    /// One of some words.
    Word(Vec<String>),
    List(Box<Shape>),
    /// A table with these fields, and no others.
    Table(Vec<Field>),
    /// A table whose keys the user chooses.
    Map(Box<Shape>),
    /// A table with exactly one of these fields.
    Step(Vec<Field>),
    /// One of several shapes, such as a node or a list of nodes.
    Either(Vec<Shape>),
}

#[derive(Debug)]
pub struct Field {
    pub name: String,
    pub shape: Shape,
    pub is_required: bool,
    pub description: String,
    /// The limits of a number.
    pub range: Option<RangeInclusive<u64>>,
}

impl Shape {
    pub fn of(schema: &Schema) -> Self {
        let root = schema.as_value();
        SchemaReader { root }.shape(root)
    }

    /// The fields of a table, or the kinds of steps.
    pub fn fields(&self) -> &[Field] {
        if let Self::Table(fields) | Self::Step(fields) = self {
            fields
        } else {
            &[]
        }
    }

    pub fn field(&self, name: &str) -> Option<&Field> {
        self.fields().iter().find(|field| field.name == name)
    }

    fn either(mut shapes: Vec<Self>) -> Self {
        match shapes.len() {
            0 => Self::Any,
            1 => shapes.remove(0),
            _ => Self::Either(shapes),
        }
    }
}

struct SchemaReader<'a> {
    root: &'a Value,
}

impl SchemaReader<'_> {
    fn target(&self, schema: &Value) -> Option<&Value> {
        let path = schema["$ref"].as_str()?.strip_prefix('#')?;
        self.root.pointer(path)
    }

    fn shape(&self, schema: &Value) -> Shape {
        if let Some(target) = self.target(schema) {
            return self.shape(target);
        }
        // The schema allows null for an optional field, which TOML can't express.
        if let Some(alternatives) = schema["anyOf"].as_array() {
            let alternatives = alternatives
                .iter()
                .filter(|schema| schema["type"] != "null");
            return Shape::either(alternatives.map(|schema| self.shape(schema)).collect());
        }
        if let Some(choices) = schema["enum"].as_array().or(schema["oneOf"].as_array()) {
            return self.choice(choices);
        }
        let types = &schema["type"];
        let types = types
            .as_array()
            .map_or(std::slice::from_ref(types), Vec::as_slice);
        let shapes = types
            .iter()
            .filter_map(|name| self.of_type(name.as_str()?, schema));
        Shape::either(shapes.collect())
    }

    fn choice(&self, choices: &[Value]) -> Shape {
        let word = |choice: &Value| {
            choice
                .as_str()
                .or(choice["const"].as_str())
                .map(str::to_owned)
        };
        match choices.iter().map(word).collect() {
            Some(words) => Shape::Word(words),
            None => Shape::Step(choices.iter().flat_map(|step| self.fields(step)).collect()),
        }
    }

    fn of_type(&self, name: &str, schema: &Value) -> Option<Shape> {
        let other_fields = &schema["additionalProperties"];
        Some(match name {
            "boolean" => Shape::Flag,
            "integer" => Shape::Number,
            "string" => Shape::Text(schema["title"].as_str().unwrap_or("name").to_owned()),
            "array" => Shape::List(Box::new(self.shape(&schema["items"]))),
            "object" if *other_fields == false => Shape::Table(self.fields(schema)),
            "object" => Shape::Map(Box::new(self.shape(other_fields))),
            _ => return None,
        })
    }

    fn fields(&self, table: &Value) -> Vec<Field> {
        let required = table["required"].as_array().map_or(&[][..], Vec::as_slice);
        let properties = table["properties"].as_object().into_iter().flatten();
        let fields = properties.map(|(name, schema)| {
            // A step has the description of its type.
            let description = schema["description"].as_str();
            let description = description.or_else(|| self.target(schema)?["description"].as_str());
            let limits = schema["minimum"].as_u64().zip(schema["maximum"].as_u64());
            Field {
                name: name.clone(),
                shape: self.shape(schema),
                is_required: required.iter().any(|field| field == name),
                description: description.unwrap_or_default().to_owned(),
                range: limits.map(|(min, max)| min..=max),
            }
        });
        fields.collect()
    }
}

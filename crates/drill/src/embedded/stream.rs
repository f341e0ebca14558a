//! A stream of a drill that is built in code.

use toml::{Table, Value};

use super::values::{number, texts};

/// A stream that the drill creates. The workload publishes to it, and reads its consumers.
#[derive(Debug, Clone)]
#[must_use]
pub struct Stream {
    fields: Table,
    consumers: Vec<Value>,
    config: Table,
}

impl Stream {
    /// A stream with one replica and without subjects.
    pub fn new(name: &str) -> Self {
        let empty = Self {
            fields: Table::new(),
            consumers: Vec::new(),
            config: Table::new(),
        };
        empty.with("name", name.into())
    }

    /// Sets its subjects. The workload publishes to the first one.
    pub fn subjects(self, subjects: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.with("subjects", texts(subjects))
    }

    /// Sets the number of its replicas, from 1 to 5.
    pub fn replicas(self, replicas: usize) -> Self {
        self.with("replicas", number(replicas))
    }

    /// Lets the workload publish to this many subjects, as to the keys of a bucket. The first subject needs a wildcard.
    pub fn keys(self, keys: usize) -> Self {
        self.with("keys", number(keys))
    }

    /// Makes it a mirror of another stream of the drill.
    pub fn mirror(self, upstream: &str) -> Self {
        self.with("mirror", upstream.into())
    }

    /// Lets it source other streams of the drill.
    pub fn sources(self, upstreams: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.with("sources", texts(upstreams))
    }

    /// Adds a durable consumer that the workload reads.
    pub fn consumer(mut self, name: &str) -> Self {
        self.consumers.push(name.into());
        self
    }

    /// Sets the durable consumers that the drill creates for [your clients](crate::RunningDrill::client) to read.
    pub fn external_consumers(self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.with("external_consumers", texts(names))
    }

    /// Sets a field of its configuration as the server names it, such as `config("retention", "workqueue")`.
    pub fn config(mut self, field: &str, value: impl Into<Setting>) -> Self {
        self.config.insert(field.to_owned(), value.into().0);
        self
    }

    fn with(mut self, field: &str, value: Value) -> Self {
        self.fields.insert(field.to_owned(), value);
        self
    }

    pub(super) fn into_table(mut self) -> Table {
        if !self.consumers.is_empty() {
            (self.fields).insert(String::from("consumers"), self.consumers.into());
        }
        if !self.config.is_empty() {
            (self.fields).insert(String::from("config"), self.config.into());
        }
        self.fields
    }
}

/// The value of a field in the configuration of a stream: a text, a number, a boolean or a duration.
#[derive(Debug, Clone)]
pub struct Setting(pub(super) Value);

macro_rules! settings {
    ($($type:ty => $convert:expr,)*) => {$(
        impl From<$type> for Setting {
            fn from(value: $type) -> Self {
                Self($convert(value))
            }
        }
    )*};
}

settings! {
    &str => Value::from,
    String => Value::from,
    bool => Value::from,
    i32 => number,
    i64 => number,
    u32 => number,
    u64 => number,
    usize => number,
    std::time::Duration => |time: std::time::Duration| number(time.as_nanos()),
}

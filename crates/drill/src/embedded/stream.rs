//! A stream of a drill that is built in code.

use serde_json::{Value, json};

use super::values::{number, texts};
use lifeboat_spec::internal::merge;

/// A stream that the drill creates. The workload publishes to it, and reads its consumers.
#[derive(Debug, Clone)]
#[must_use]
pub struct Stream(pub(super) Value);

impl Stream {
    /// A stream with one replica and without subjects.
    pub fn new(name: &str) -> Self {
        Self(json!({ "name": name }))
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
        self.with("mirror", upstream)
    }

    /// Lets it source other streams of the drill.
    pub fn sources(self, upstreams: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.with("sources", texts(upstreams))
    }

    /// Adds a durable consumer that the workload reads.
    pub fn consumer(mut self, name: &str) -> Self {
        merge(&mut self.0, json!({ "consumers": [name] }));
        self
    }

    /// Sets the durable consumers that the drill creates for [your clients](crate::RunningDrill::client) to read.
    pub fn external_consumers(self, names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.with("external_consumers", texts(names))
    }

    /// Sets a field of its configuration as the server names it, such as `config("retention", "workqueue")`.
    pub fn config(mut self, field: &str, value: impl Into<Setting>) -> Self {
        self.0["config"][field] = value.into().0;
        self
    }

    fn with(mut self, field: &str, value: impl Into<Value>) -> Self {
        self.0[field] = value.into();
        self
    }
}

/// The value of a field in the configuration of a stream: a text, a number, a boolean or a duration.
#[derive(Debug, Clone)]
pub struct Setting(pub(super) Value);

macro_rules! settings {
    ($($type:ty => $convert:expr,)*) => {$(
        impl From<$type> for Setting {
            fn from(value: $type) -> Self {
                Self($convert(value).into())
            }
        }
    )*};
}

settings! {
    &str => std::convert::identity,
    String => std::convert::identity,
    bool => std::convert::identity,
    i32 => number,
    i64 => number,
    u32 => number,
    u64 => number,
    usize => number,
    std::time::Duration => |time: std::time::Duration| number(time.as_nanos()),
}

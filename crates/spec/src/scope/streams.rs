//! The streams and consumers that the steps of a scenario can name.

use lifeboat_model::internal::did_you_mean;

use super::Scope;
use crate::at::{At, Result};
use crate::stream::StreamSpec;

impl Scope {
    /// Returns a stream that the scenario declares, or that a client of a lab has created.
    pub fn stream(&self, name: &At<String>) -> Result<&StreamSpec> {
        self.find_stream(name, name)
    }

    /// Returns the stream of a step that needs its declaration.
    pub fn declared_stream(&self, name: &At<String>) -> Result<&StreamSpec> {
        if self
            .client_streams
            .iter()
            .any(|stream| stream.name == **name)
        {
            return Err(name.error(format!(
                "a client has created stream `{name}`, but this step needs a declared one; add it to the streams of the drill"
            )));
        }
        self.stream(name)
    }

    pub(super) fn all_streams(&self) -> impl Iterator<Item = &StreamSpec> {
        self.setup.streams.iter().chain(&self.client_streams)
    }

    pub fn consumers(&self, stream: &str, names: &[At<String>]) -> Result<()> {
        let mut names = names.iter();
        names.try_for_each(|name| self.find_consumer(stream, name, name))
    }

    pub(super) fn find_stream<T>(&self, name: &str, at: &At<T>) -> Result<&StreamSpec> {
        self.used_streams.borrow_mut().insert(name.to_owned());
        let stream = self.all_streams().find(|stream| stream.name == name);
        stream.ok_or_else(|| at.error(self.describe_unknown_stream(name)))
    }

    fn describe_unknown_stream(&self, name: &str) -> String {
        let names = Vec::from_iter(self.all_streams().map(|stream| stream.name.as_str()));
        if names.is_empty() {
            return format!("unknown stream `{name}`; the drill has no streams");
        }
        let hint = did_you_mean(name, &names);
        format!(
            "unknown stream `{name}`; expected one of {}{hint}",
            names.join(", ")
        )
    }

    pub(super) fn find_consumer<T>(&self, stream: &str, name: &str, at: &At<T>) -> Result<()> {
        let spec = self.find_stream(stream, at)?;
        let known: Vec<_> = spec.all_consumers().collect();
        if known.iter().any(|known| *known == name) {
            return Ok(());
        }
        let hint = did_you_mean(name, &known);
        Err(at.error(format!("{stream} has no consumer `{name}`{hint}")))
    }
}

//! The streams and consumers that the steps of a scenario can name.

use lifeboat_archive::model::did_you_mean;

use super::Scope;
use crate::spec::at::{At, Result};
use crate::spec::stream::StreamSpec;

impl Scope {
    /// Returns a stream that the scenario declares.
    pub(crate) fn stream(&self, name: &At<String>) -> Result<&StreamSpec> {
        self.find_stream(name, name)
    }

    /// Checks the stream of a step that needs only its replicas. In a lab, a client can have created it.
    pub(crate) fn replicated_stream<T>(&self, name: &str, at: &At<T>) -> Result<()> {
        if self.client_streams.contains(name) {
            return Ok(());
        }
        self.find_stream(name, at).map(drop)
    }

    pub(crate) fn consumers(&self, stream: &str, names: &[At<String>]) -> Result<()> {
        let mut names = names.iter();
        names.try_for_each(|name| self.find_consumer(stream, name, name))
    }

    pub(super) fn find_stream<T>(&self, name: &str, at: &At<T>) -> Result<&StreamSpec> {
        self.used_streams.borrow_mut().insert(name.to_owned());
        let mut streams = self.setup.streams.iter();
        let stream = streams.find(|stream| stream.name == name);
        stream.ok_or_else(|| at.error(self.describe_unknown_stream(name)))
    }

    fn describe_unknown_stream(&self, name: &str) -> String {
        if self.client_streams.contains(name) {
            return format!(
                "a client has created stream `{name}`, but this step needs a declared one; add it to the streams of the drill. `backup_account` and `restore_account` take all streams"
            );
        }
        let declared = self.setup.streams.iter().map(|stream| &stream.name);
        let names: Vec<_> = declared
            .chain(&self.client_streams)
            .map(String::as_str)
            .collect();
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

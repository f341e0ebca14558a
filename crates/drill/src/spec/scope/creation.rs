//! Streams and consumers that steps create.

use super::Scope;
use crate::spec::at::{At, Result};
use crate::spec::stream::StreamSpec;
use crate::spec::stream_config::Config;

impl Scope {
    fn stream_mut(&mut self, name: &str) -> Option<&mut StreamSpec> {
        let mut streams = self.setup.streams.iter_mut();
        streams.find(|spec| spec.name == name)
    }

    /// Adds a consumer of a stream that does not exist before this step.
    pub(crate) fn create_consumer(
        &mut self,
        stream: &str,
        name: &At<String>,
        config: &Config,
    ) -> Result<()> {
        self.find_consumer(stream, name, name)?;
        let spec = self.stream_mut(stream);
        let Some(spec) = spec.filter(|spec| !spec.later_consumers.contains(name)) else {
            return Err(name.error(format!("an earlier step creates `{name}`")));
        };
        spec.later_consumers.push((**name).clone());
        spec.configure_consumer(name, config)
    }

    /// Records that a stream does not exist before this step.
    pub(crate) fn create_stream(&mut self, name: &At<String>) -> Result<()> {
        if self.used_streams.borrow().contains(&**name) {
            return Err(name.error(format!(
                "an earlier step uses `{name}`: move this step before it, or add `again = true` if the stream is gone"
            )));
        }
        self.stream(name)?;
        if let Some(spec) = self.stream_mut(name) {
            spec.details.is_later = true;
        }
        Ok(())
    }
}

//! Streams and consumers that steps create, change and delete.

use super::Scope;
use crate::at::{At, Result};
use crate::stream::StreamSpec;
use crate::stream_config::Config;

impl Scope {
    pub(super) fn stream_mut(&mut self, name: &str) -> Option<&mut StreamSpec> {
        let mut streams = self.setup.streams.iter_mut();
        streams.find(|spec| spec.name == name)
    }

    /// Adds a consumer of a stream that does not exist before this step.
    pub fn create_consumer(
        &mut self,
        stream: &str,
        name: &At<String>,
        config: &Config,
    ) -> Result<()> {
        let existed = self
            .consumers
            .insert((stream.to_owned(), (**name).clone()), true);
        // A restore can have removed the consumer.
        let existed = existed.map(|exists| exists && !self.effects.restores);
        let Some(spec) = self.stream_mut(stream) else {
            return Ok(());
        };
        match existed {
            Some(true) => Err(name.error(format!(
                "an earlier step creates or changes `{name}`; use `update_consumer`, or delete it first"
            ))),
            Some(false) => spec.change_consumer(name, config),
            None => {
                if !spec.all_consumers().any(|known| *known == **name) {
                    name.check_name("consumer name")?;
                    spec.add_reader(name);
                }
                spec.later_consumers.push((**name).clone());
                spec.configure_consumer(name, config)
            }
        }
    }

    pub fn update_consumer(
        &mut self,
        stream: &str,
        name: &At<String>,
        changes: &Config,
    ) -> Result<()> {
        self.find_consumer(stream, name, name)?;
        if self
            .consumers
            .insert((stream.to_owned(), (**name).clone()), true)
            == Some(false)
            && !self.effects.restores
        {
            return Err(name.error(format!(
                "an earlier step deletes `{name}`; add `create_consumer`"
            )));
        }
        self.stream_mut(stream)
            .map_or(Ok(()), |spec| spec.change_consumer(name, changes))
    }

    pub fn delete_consumer(&mut self, stream: &str, name: &At<String>) -> Result<()> {
        self.update_consumer(stream, name, &Config::new())?;
        self.consumers
            .insert((stream.to_owned(), (**name).clone()), false);
        Ok(())
    }

    /// Records that a stream does not exist before this step.
    pub fn create_stream(&mut self, name: &At<String>) -> Result<()> {
        let is_used = self.used_streams.borrow().contains(&**name);
        self.declared_stream(name)?;
        if is_used {
            return Err(name.error(format!(
                "an earlier step uses `{name}`: move this step before it, or add `again = true` if the stream is gone"
            )));
        }
        if let Some(spec) = self.stream_mut(name) {
            spec.details.is_later = true;
            spec.details.is_refused = false;
        }
        Ok(())
    }

    /// Records that a stream does not exist after this step either. A later step can create it.
    pub fn refuse_stream(&mut self, name: &At<String>) -> Result<()> {
        self.create_stream(name)?;
        self.used_streams.borrow_mut().remove(&**name);
        if let Some(spec) = self.stream_mut(name) {
            spec.details.is_refused = true;
        }
        Ok(())
    }
}

//! What the name of a stream says about its clients.

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum StreamKind {
    #[default]
    Plain,
    /// Clients purge its deleted keys in a compaction.
    KeyValue,
    /// Clients purge the chunks of replaced objects.
    ObjectStore,
    /// The server deletes its messages and consumers as devices disconnect.
    Mqtt,
}

impl StreamKind {
    pub fn of(name: &str) -> Self {
        match name.split_once('_') {
            Some(("KV", _)) => Self::KeyValue,
            Some(("OBJ", _)) => Self::ObjectStore,
            Some(("$MQTT", _)) => Self::Mqtt,
            Some(_) | None => Self::Plain,
        }
    }
}

//! The part of a system that a finding is about.

use serde::{Deserialize, Serialize};

/// The part of a system that a finding is about. Each name is absent if the finding concerns no particular one.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place {
    /// The name of the account. Only commands that cover several accounts state it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The name of the stream, without its account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream: Option<String>,
    /// The name of the consumer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumer: Option<String>,
    /// The name of the server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

impl Place {
    /// Returns `ACCOUNT/STREAM`, without the parts that it lacks.
    pub fn path(&self) -> String {
        let parts = [self.account.as_deref(), self.stream.as_deref()];
        Vec::from_iter(parts.into_iter().flatten()).join("/")
    }

    /// Returns its stream as the output names it: `ORDERS`, or `shop/ORDERS`.
    pub fn stream_path(&self) -> Option<String> {
        self.stream.is_some().then(|| self.path())
    }

    /// Takes the stream from `ORDERS`, or the account too from `shop/ORDERS`. The name of a stream has no slash.
    pub(super) fn set_stream(&mut self, path: &str) {
        let stream = match path.rsplit_once('/') {
            Some((account, stream)) => {
                self.account = Some(account.to_owned());
                stream
            }
            None => path,
        };
        self.stream = Some(stream.to_owned());
    }
}

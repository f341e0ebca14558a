//! Identifies a stream by its account and its name.
//!
//! Histories write `NAME` for the account of the drill, and `ACCOUNT/NAME` for another one.

/// A stream in a history or in the rules of a drill. These write `NAME` for the account of the drill, and `ACCOUNT/NAME` for
/// another one. Servers allow no slash in the name of a stream, so two streams never have the same text.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StreamId<'a> {
    /// With its slash.
    account: &'a str,
}

impl<'a> StreamId<'a> {
    pub(crate) fn parse(text: &'a str) -> Self {
        let account = &text[..text.rfind('/').map_or(0, |slash| slash + 1)];
        Self { account }
    }

    /// Identifies the stream that a configuration of this one names: it is in the same account.
    pub(crate) fn neighbour(self, name: &str) -> String {
        format!("{}{name}", self.account)
    }
}

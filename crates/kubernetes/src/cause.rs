//! What a guard has refused, in the terms that an override needs.

use serde_json::Value;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Cause {
    Setting(Setting),
    /// A part of the rendered object with this index.
    Object(usize, Part),
    NoJetStream,
    Other,
}

/// A feature of the server configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Setting {
    Gateway,
    LeafRemotes,
    Routes,
    Advertise,
    Operator,
    ClientTls,
    AuthCallout,
    SingleLogin,
    Monitoring,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Part {
    Kind,
    Namespace,
    ServiceType,
    /// The object refers to one that the chart does not create.
    Reference(Reference),
    /// A field by its JSON pointer. Without a harmless `replacement`, the field has to be removed.
    Field {
        pointer: String,
        replacement: Option<Value>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reference {
    pub(crate) kind: &'static str,
    pub(crate) name: String,
}

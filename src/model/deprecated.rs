//! The names of release 1b3dcf3 in this module.

use serde_json::{Map, Value};

mod current {
    pub(super) use lifeboat_archive::model::*;

    pub(super) use crate::model::{ExpectedResult, StreamSource, TestResult};
}

#[doc(hidden)]
pub use lifeboat_archive::model::{
    ConsumerPosition, Digest, Fingerprint, NameFilter, SequencePair, StoredMessage, count,
};

types! {
    Expected => ExpectedResult;
    Feed => StreamSource;
    Keeping => Retention;
    Retention => RetentionPolicy;
    Verdict => TestResult;
}

functions! {
    described_origins => upstream_configs(config: &Map<String, Value>) -> impl Iterator<Item = (&str, &Value)>;
    meant => did_you_mean(text: &str, names: &[impl AsRef<str>]) -> String;
    origins => upstreams(config: &Map<String, Value>) -> impl Iterator<Item = &str>;
}

#[doc(hidden)]
#[deprecated = "use `group_upstreams_first`"]
pub fn origins_first<T>(
    streams: Vec<T>,
    describe: impl Fn(&T) -> (&str, &Map<String, Value>),
) -> Vec<Vec<T>> {
    current::group_upstreams_first(streams, describe)
}

//! The items of release 1b3dcf3 in the modules that kept their path. Each of these modules exports its part.

pub(crate) mod matrix {
    use crate::matrix as current;

    types! {
        Brief => RunSummary;
        Done => RunKey;
        Planned => PlannedRun;
    }
}

pub(crate) mod model {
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
}

pub(crate) mod report {
    use crate::report as current;
    use crate::restore_test::RestoreTest;

    functions! {
        rehearsal_as_junit => restore_test_as_junit(test: &RestoreTest) -> Result<String, quick_junit::SerializeError>;
        rehearsal_as_metrics => restore_test_as_metrics(test: &RestoreTest) -> Result<String, std::fmt::Error>;
        rehearsal_headline => restore_test_headline(test: &RestoreTest) -> String;
        rehearsal_markdown => restore_test_markdown(test: &RestoreTest) -> String;
        rehearsal_text => restore_test_text(test: &RestoreTest) -> String;
    }
}

pub(crate) mod scenario {
    use crate::scenario as current;

    types! {
        GrowingScenario => ScenarioRecorder;
    }

    #[doc(hidden)]
    #[deprecated = "use it as a `std::error::Error`"]
    pub type Diagnostic = crate::spec::Diagnostic;
}

pub(crate) mod ui {
    use crate::exit::Exit;
    use crate::ui as current;

    types! {
        Panel => TerminalFrame;
    }

    functions! {
        say => status(text: &str) -> ();
        say_error => report_error(error: &dyn std::error::Error, exit: Exit) -> ();
        speak_json => enable_json_events() -> ();
    }
}

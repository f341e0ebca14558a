//! The methods and variants that the types of this crate had in release 1b3dcf3.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;

use lifeboat_archive::renamed;

use crate::audit::Facts;
use crate::backup::{Action, IfExists, MissingMessages};
use crate::config_files::{Action as ConfigAction, Step};
use crate::jetstream::{
    ConnectSettings, Connection, Liveness, NameLock, RequestError, Result, ServerReport, Snapshot,
    SnapshotOptions, StoredSequences, StreamState,
};

renamed! { Action: Clear => DeleteLeftover, Finish => VerifyExisting, Taken => NameInUse }

renamed! { ConfigAction: Leave => Unchanged }

renamed! { IfExists: Refuse => Fail }

renamed! { Connection:
    answer_within => request_timeout(self: &Self) -> Duration;
    claim => lock_name(self: &Self, name: &str) -> impl Future<Output = Result<Option<NameLock>>>;
    held_sequences => stored_sequences(self: &Self, stream: &str) -> impl Future<Output = Result<StoredSequences>>;
    is_anybody_at => has_responder(self: &Self, subject: &str) -> impl Future<Output = bool>;
    overhear => detect_publisher(self: &Self, subjects: &[String], time: Duration)
        -> impl Future<Output = Option<String>>;
    own_server => connected_server(self: &Self) -> Option<String>;
    presence => start_liveness(self: &Self) -> impl Future<Output = Result<Liveness>>;
    server_views => server_reports(self: &Self, account: &str, servers: Option<&BTreeSet<String>>, within: Duration)
        -> impl Future<Output = Result<Vec<ServerReport>>>;
    stream_answer => stream_info_json(self: &Self, stream: &str) -> impl Future<Output = Result<Value>>;
}

renamed! { ConnectSettings:
    shown => redacted_servers(self: &Self) -> String;
}

renamed! { Facts:
    not_asked => skip_check(self: &mut Self, what: impl Into<String>) -> ();
    not_told => check_unanswered(self: &mut Self, what: impl Into<String>) -> ();
}

renamed! { MissingMessages:
    remarks => notes(self: &Self) -> Vec<String>;
}

renamed! { RequestError:
    is_of_a_silent_consumer => is_missing_consumer_state(self: &Self) -> bool;
    is_of_a_snapshot => is_snapshot_error(self: &Self) -> bool;
    is_passing => is_transient(self: &Self) -> bool;
    is_refusal => is_rejection(self: &Self) -> bool;
}

renamed! { Snapshot:
    figures => stream_state(self: &Self) -> Result<StreamState>;
}

renamed! { SnapshotOptions:
    smaller => with_smaller_chunks(self: &Self, connection: &Connection) -> Self;
}

renamed! { Step:
    subject => target(self: &Self) -> String;
}

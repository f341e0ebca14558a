//! The public modules of release 1b3dcf3 that have another path now, with their items under the old names.

#![expect(deprecated, reason = "old functions take and return old types")]

lifeboat_archive::renamed! { crate::exit::Exit: Broken => Failed }

#[doc(hidden)]
#[deprecated = "use `lifeboat_archive`"]
pub mod archive {
    use lifeboat_archive as current;
    use std::ops::Range;

    pub use lifeboat_archive::{
        ACCOUNT_FILE, Archive, ArchiveError, BackupLayout, CONSUMERS_FILE, Consumer, ConsumerState,
        Defect, Defects, HeaderLength, Level, MANIFEST_FILE, METADATA_FILE, Message,
        MessageArchiveWriter, Pending, Result, Sequences, Severity, Stream, StreamDirectory,
        StreamMeta, StreamState, copy_blocks, header_lengths, read_stream_directory, time_text,
        write_directory, write_gzipped, write_message_archive, write_tar,
    };

    types! {
        Figures => Stats;
        Form => ArchiveFormat;
        Kind => DefectKind;
        OnRead => ReadCallback;
        Packing => Compression;
        Sums => MessageTotals;
        Survey => Scan;
    }

    functions! {
        payloads => payload_ranges(block: &[u8]) -> Vec<Range<usize>>;
    }
}

#[doc(hidden)]
#[deprecated = "use `lifeboat_engine::audit`"]
pub mod audit {
    use lifeboat_archive::model::NameFilter;
    use lifeboat_archive::offline::OfflineError;
    use lifeboat_engine::audit as current;
    use std::path::PathBuf;

    pub use lifeboat_engine::audit::{
        Agreement, Backup, Backups, Facts, Finding, Kind, Rules, Severity, StreamFacts, Unchecked,
        age, messages_since, observe,
    };

    types! {
        Cover<'a> => BackupCoverage;
        Odd => RejectedBackup;
    }

    functions! {
        cover<'a> => coverage(facts: &'a Facts, stream: &StreamFacts, rules: &Rules) -> Cover<'a>;
        judge => check(facts: &Facts, rules: &Rules) -> Vec<Finding>;
    }

    pub fn find_backups(directories: &[PathBuf]) -> Result<Backups, OfflineError> {
        current::find_backups(directories, &NameFilter::default(), None)
    }
}

#[doc(hidden)]
#[deprecated = "use `lifeboat_engine::backup`"]
pub mod backup {
    use lifeboat_engine::backup as current;
    use lifeboat_engine::jetstream::Connection;
    use serde_json::Value;
    use std::time::Duration;

    pub use lifeboat_engine::backup::{
        AccountOptions, AccountPlan, AccountProgress, AccountRestoreOptions, AccountRestoreSummary,
        AccountSummary, Action, BackupError, BackupOptions, BackupSummary, IfExists,
        MESSAGE_ARCHIVES_SINCE, Overrides, Progress, RestoreOptions, RestorePlan, RestoreSummary,
        Result, StreamBackup, back_up_account, back_up_stream, plan_account, restore_account,
        restore_as_planned, restore_stream,
    };

    types! {
        Gone => MissingMessages;
    }

    functions! {
        read_setting => parse_setting(text: &str) -> std::result::Result<(String, Value), String>;
        remove_stream => delete_stream(connection: &Connection, stream: &str, within: Duration)
            -> impl Future<Output = Result<()>>;
    }

    pub async fn plan_restore(
        connection: &Connection,
        backup: &StreamBackup,
        options: &RestoreOptions,
    ) -> Result<RestorePlan> {
        // This reads the backup again, but only `plan_restore` also checks limits and permissions.
        let planned = current::plan_restore(connection, &backup.files.path, options).await;
        planned.map(|(_, plan)| plan)
    }
}

#[doc(hidden)]
#[deprecated = "use `lifeboat_engine::config_files`"]
pub mod configuration {
    use lifeboat_engine::config_files as current;

    pub use lifeboat_engine::config_files::{
        Action, Change, Plan, Result, SaveOptions, SavedData, Step, apply, read, save,
    };

    types! {
        Applied => ApplySummary;
        ConfigurationError => ConfigFilesError;
        Saved => SaveSummary;
        SavedConfiguration => SavedConfigs;
    }
}

#[doc(hidden)]
#[deprecated = "use `lifeboat::artifacts`"]
pub mod evidence {
    pub use crate::artifacts::{RunDirectory, create_run_directory, write_json};
}

#[doc(hidden)]
#[deprecated = "use `lifeboat_engine::jetstream`"]
pub mod jetstream {
    use lifeboat_engine::jetstream as current;

    pub use lifeboat_engine::jetstream::{
        AccountLimits, AccountTotals, Acknowledgement, Batch, BucketEntry, ConnectSettings,
        Connection, ConsumerInfo, ConsumerList, ContextError, Delivery, Login, OutgoingMessage,
        PullConsumer, RequestError, RestoreTransfer, RestoreTuning, Result, Snapshot,
        SnapshotOptions, StreamInfo, StreamListing, StreamState, Tls, read_context, read_messages,
        selected_context,
    };

    types! {
        Claim => NameLock;
        CopyState => ReplicaState;
        HeldSequences => StoredSequences;
        Presence => Liveness;
        ServerView => ServerReport;
        SilentStream => UnresponsiveStream;
        StreamGroup => ClusterInfo;
        StreamReplica => PeerInfo;
    }
}

#[doc(hidden)]
#[deprecated = "use `lifeboat::checker`"]
pub mod judge {
    use crate::checker as current;
    use crate::checker::HistoryIndex;
    use crate::history::{LossScope, TimedEvent};

    pub use crate::checker::{
        Finding, FindingKind, LostMessage, Rules, RunRecord, StreamLosses, StreamRules,
    };

    types! {
        Figures => Metrics;
        Judgement => CheckReport;
        WriteGap => WriteOutage;
    }

    functions! {
        judge => check(rules: &Rules, events: &[TimedEvent]) -> Judgement;
    }

    pub fn losses(rules: &Rules, events: &[TimedEvent]) -> Vec<StreamLosses> {
        current::losses(&current::Model::new(rules, &HistoryIndex::new(events)))
    }

    pub fn recovery_span(lost: LossScope, events: &[TimedEvent]) -> Option<(u64, u64)> {
        current::waited_span(lost, &HistoryIndex::new(events))
    }

    pub fn write_gap(events: &[TimedEvent]) -> Option<WriteGap> {
        current::write_outage(&HistoryIndex::new(events))
    }
}

#[doc(hidden)]
#[deprecated = "use `lifeboat::history`"]
pub mod ledger {
    use crate::history as current;
    use std::path::Path;

    pub use crate::history::{
        AckOutcome, BucketObject, BucketValue, Event, LossScope, NodeStatus, Observation,
        PublishOutcome,
    };

    types! {
        Ledger => HistoryWriter;
        LedgerError => HistoryError;
        LoadSeen => WorkloadStatus;
        NodeSeen => NodeObservation;
        ReplicaSeen => ReplicaObservation;
        Stamped => TimedEvent;
        StepEnd => StepResult;
        StreamSeen => StreamObservation;
    }

    functions! {
        read_ledger => read_history(path: &Path) -> Result<Vec<Stamped>, LedgerError>;
        read_unfinished_ledger => read_partial_history(path: &Path)
            -> Result<(Vec<Stamped>, Option<LedgerError>), LedgerError>;
    }
}

#[doc(hidden)]
#[deprecated = "use `lifeboat_archive::offline`"]
pub mod offline {
    use lifeboat_archive::ReadCallback;
    use lifeboat_archive::offline as current;
    use std::path::{Path, PathBuf};

    pub use lifeboat_archive::offline::{
        AccountInfo, AccountRecord, AccountReport, ExtractOptions, Manifest, Metadata,
        OfflineError, Result, SavedConsumer, StreamRecord, extract, inspect, mark_replaced,
        read_messages, verify, verify_account,
    };

    types! {
        AccountLook => AccountFiles;
        ConvertOptions => RewriteOptions;
        Counts => AccountCounts;
        Extracted => ExtractSummary;
        Filter => MessageFilter;
        Info => BackupInfo;
        Look => BackupFiles;
        Method => BackupMethod;
        Origin => SourceArchive;
        ReadMessages => ReadSummary;
        Report => VerifyReport;
        Verdict => VerifyResult;
        Why => SaveReason;
    }

    pub use lifeboat_archive::model::SubjectPattern;

    #[derive(Debug, Clone)]
    pub struct Converted {
        pub directory: PathBuf,
        pub manifest: Manifest,
        pub lacks: Vec<String>,
    }

    pub fn convert(
        look: &Look,
        target: &Path,
        options: &ConvertOptions,
        on_read: Option<&ReadCallback>,
    ) -> Result<Converted> {
        let manifest = current::convert(look, target, options, on_read)?;
        Ok(Converted {
            directory: target.to_owned(),
            lacks: manifest.missing.clone(),
            manifest,
        })
    }

    pub fn inspect_account(look: &AccountLook) -> Result<AccountInfo> {
        current::inspect_account(look, None)
    }
}

#[doc(hidden)]
#[deprecated = "use `lifeboat::html_report`"]
pub mod page {
    use crate::html_report as current;
    use std::path::Path;

    types! {
        Page => HtmlReport;
        PageError => HtmlReportError;
    }

    pub fn page_of(path: &Path) -> Result<Page, PageError> {
        Page::from_artifacts(path)
    }
}

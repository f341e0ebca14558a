//! Every public path that `lifeboat` and `lifeboat-engine` had in release 212e506. `cargo semver-checks` can't follow those
//! that are now exported from other crates, so this file has to compile instead.

#![expect(unused_imports, reason = "only the paths are tested")]

use lifeboat::artifacts::{RunDirectory as _, create_run_directory as _, write_json as _};
use lifeboat::checker::{
    CheckReport as _, Finding as _, FindingKind as _, LostMessage as _, Metrics as _, Rules as _,
    RunRecord as _, StreamLosses as _, StreamRules as _, WriteOutage as _, check as _,
};
use lifeboat::cli::Cli as _;
use lifeboat::command::run as _;
use lifeboat::exit::Exit as _;
use lifeboat::history::{
    AccountFact as _, AckOutcome as _, AppAck as _, AppConsumer as _, AppDelivery as _,
    AppEvent as _, AppPublish as _, AppRemoval as _, Backlog as _, BucketObject as _,
    BucketValue as _, ClientEvent as _, ConsumerRules as _, ConsumerState as _, DiskEvent as _,
    Event as _, HistoryError as _, HistoryWriter as _, IntendedConsumer as _, IntendedStream as _,
    Lookup as _, LossScope as _, NodeObservation as _, NodeStatus as _, Observation as _,
    OutsideOperation as _, Presence as _, ProbeOutcome as _, PubAck as _, PublishOutcome as _,
    ReplicaObservation as _, Roles as _, STANDBY as _, StepResult as _, StreamObservation as _,
    TimedEvent as _, WorkloadStatus as _, read_history as _, read_partial_history as _,
};
use lifeboat::html_report::{HtmlReport as _, HtmlReportError as _};
use lifeboat::matrix::{
    Cell as _, Change as _, Partition as _, PlannedRun as _, Range as _, Results as _,
    ResultsError as _, Row as _, RunKey as _, RunSummary as _, Server as _, Table as _, plan as _,
};
use lifeboat::model::{
    ConfigUsage as _, ExpectedResult as _, FindingKind as _, GUARANTEES as _, Guarantee as _,
    Safety as _, StreamSource as _, TestResult as _,
};
use lifeboat::report::{
    AuditView as _, RunDocument as _, RunsDocument as _, SCHEMAS as _, account_text as _,
    account_verification_json as _, account_verification_text as _, align_lines as _,
    audit_as_metrics as _, audit_json as _, audit_reference as _, audit_text as _, catalogue as _,
    cluster_lines as _, drills_text as _, findings_reference as _, guarantees_reference as _,
    headline as _, info_json as _, info_text as _, lab_text as _, lab_welcome as _,
    matrix_counts as _, matrix_markdown as _, matrix_text as _, message_line as _,
    restore_test_as_junit as _, restore_test_as_metrics as _, restore_test_headline as _,
    restore_test_markdown as _, restore_test_text as _, runs_as_json as _, runs_as_junit as _,
    runs_as_metrics as _, runs_markdown as _, scenario_reference as _, schema as _, summary as _,
    verification_json as _, verification_text as _, workload_lines as _,
};
use lifeboat::scenario::{
    Catalog as _, FieldDocumentation as _, Scenario as _, ScenarioRecorder as _, Source as _,
    StepDocumentation as _, TableDocumentation as _, TypedStep as _, ValueKind as _,
    describe_steps as _, describe_tables as _, load as _, schema as _,
};
use lifeboat::ui::{
    AccountBars as _, DrillProgress as _, TerminalFrame as _, TransferProgress as _, can_draw as _,
    enable_json_events as _, output as _, output_is_terminal as _, print as _, report_error as _,
    status as _,
};
use lifeboat::{
    Access as _, Drill as _, DrillResult as _, Error as _, RestoreTest as _,
    RestoreTestResult as _, Result as _, RunningDrill as _, artifacts as _, checker as _, cli as _,
    command as _, exit as _, history as _, html_report as _, matrix as _, model as _, report as _,
    scenario as _, ui as _,
};
use lifeboat_engine::audit::{
    Agreement as _, Backup as _, BackupCoverage as _, Backups as _, Facts as _, Finding as _,
    Kind as _, MirrorProgress as _, RejectedBackup as _, Rules as _, Severity as _,
    StreamFacts as _, Unchecked as _, Upstream as _, age as _, check as _, coverage as _,
    find_backups as _, messages_since as _, newest_backup as _, observe as _,
};
use lifeboat_engine::backup::{
    AccountOptions as _, AccountPlan as _, AccountProgress as _, AccountRestoreOptions as _,
    AccountRestoreSummary as _, AccountSummary as _, Action as _, BackupError as _,
    BackupOptions as _, BackupSummary as _, Baseline as _, Changes as _, Continuity as _,
    ExistingStream as _, IfExists as _, MESSAGE_ARCHIVES_SINCE as _, MissingMessages as _,
    Overrides as _, PLACEMENT_PROBE_PREFIX as _, Progress as _, RestoreOptions as _,
    RestorePlan as _, RestoreSummary as _, Result as _, StreamBackup as _, StreamChange as _,
    TargetAccount as _, back_up_account as _, back_up_changes as _, back_up_stream as _,
    delete_stream as _, parse_setting as _, plan_account as _, plan_restore as _,
    plan_restore_into as _, restore_account as _, restore_as_planned as _, restore_stream as _,
};
use lifeboat_engine::config_files::{
    Action as _, ApplySummary as _, Change as _, ConfigFilesError as _, Plan as _, Result as _,
    SaveOptions as _, SaveSummary as _, SavedConfigs as _, SavedData as _, Step as _, apply as _,
    consumer_differences as _, consumer_field as _, read as _, read_all as _, save as _,
    stream_differences as _,
};
use lifeboat_engine::jetstream::{
    AccountLimits as _, AccountTotals as _, Acknowledgement as _, Batch as _, BucketEntry as _,
    ClusterInfo as _, ConnectSettings as _, Connection as _, ConsumerInfo as _, ConsumerList as _,
    ContextError as _, Delivery as _, ExternalApi as _, KeyFile as _, Liveness as _, Login as _,
    NameLock as _, OutgoingMessage as _, PeerInfo as _, PullConsumer as _, PushSubscription as _,
    ReplicaState as _, RequestError as _, RestoreTransfer as _, RestoreTuning as _, Result as _,
    ServerReport as _, Snapshot as _, SnapshotOptions as _, StoredSequences as _,
    StreamAdvisory as _, StreamInfo as _, StreamListing as _, StreamOperation as _,
    StreamState as _, Tls as _, UnresponsiveStream as _, UpstreamInfo as _, Usage as _,
    read_context as _, read_key_file as _, read_messages as _, read_secret as _,
    selected_context as _,
};
use lifeboat_engine::{audit as _, backup as _, config_files as _, jetstream as _};

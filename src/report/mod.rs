//! Formats runs, matrices, backups, restore tests, audits and labs: as text, JSON, Markdown, JUnit and
//! OpenMetrics.

mod applied;
mod audit;
mod audit_text;
mod backups;
pub(crate) mod drills;
mod layout;
mod metrics;
mod printable;
pub(crate) mod qualification;
pub(crate) mod recovery;
pub(crate) mod recovery_plan;
mod repair;
mod salvage;
mod servers;
pub(crate) mod tally;
mod triage;
mod writer_status;

pub(crate) use applied::{applied_configs_text, count_steps};
pub(crate) use audit::AuditReport;
pub(crate) use audit::AuditView;
pub(crate) use backups::account::{
    account_text, account_verification_json, account_verification_text,
};
pub(crate) use backups::backup::{
    info_json, info_text, message_line, verification_json, verification_text,
};
pub(crate) use backups::collection::{CollectedBackup, collection_text};
pub(crate) use backups::events::Events;
pub(crate) use backups::repository::{
    Listing, listing_json, listing_text, moments_text, prune_json, prune_text,
    repository_verification_json, repository_verification_text, round_json, round_text,
};
pub(crate) use backups::restored::{
    account_plan_json, account_plan_text, account_restore_json, account_restore_text, plan_json,
    plan_text, restore_json, restore_text,
};
pub(crate) use backups::saved::{
    account_backup_json, account_backup_text, backup_json, backup_text, saved_configs_text,
};
pub(crate) use backups::system::{
    system_backup_json, system_backup_text, system_info_text, system_plan_json, system_plan_text,
    system_point_json, system_point_text, system_restore_json, system_restore_text,
    system_round_json, system_round_text, system_verification_json, system_verification_text,
};
pub use drills::catalogue::{DrillGroup, drill_groups};
pub(crate) use drills::catalogue::{
    describe_definitions, drill_json, drills_on_terminal, drills_text, groups_text,
};
pub(crate) use drills::cluster::{align_lines, cluster_lines, workload_lines};
pub(crate) use drills::comparison::comparison_counts;
pub(crate) use drills::explore::{
    defect_draft, exploration_junit, exploration_markdown, exploration_text, rate_text,
};
pub(crate) use drills::json::{MatrixOutput, RunOutput, RunsOutput};
pub use drills::json::{SCHEMAS, schema};
pub(crate) use drills::lab::{lab_text, lab_welcome};
pub use drills::markdown::restore_test_markdown;
pub use drills::matrix::MatrixReport;
pub(crate) use drills::matrix::matrix_counts;
pub use drills::restore_test::restore_test_as_junit;
pub use drills::runs::RunsReport;
pub(crate) use drills::skipped::{skipped_count, skipped_lines};
pub(crate) use layout::{Detail, elapsed_text};
pub(crate) use lifeboat_drill::internal::summary::{
    app_answers, fold_equal, restore_test_headline,
};
pub use lifeboat_drill::internal::summary::{headline, restore_test_text};
pub(crate) use metrics::restore_test_as_metrics;
pub(crate) use metrics::writer_as_metrics;
pub(crate) use printable::printable;
pub(crate) use repair::{
    consumer_json, consumer_text, republish_findings, republish_json, republish_text,
};
pub(crate) use salvage::{salvage_rows, salvage_text};
pub(crate) use servers::{server_json, server_text};
pub(crate) use triage::{brief_triage_text, situation_text, step_text, triage_text};
pub(crate) use writer_status::{Target, WriterStatus};

use lifeboat_drill::internal::summary::text_table;

//! Formats runs, matrices, backups, restore tests, audits and labs: as text, JSON, Markdown, JUnit and
//! OpenMetrics.

mod account;
mod applied;
mod audit;
mod audit_text;
mod backup;
mod catalogue;
mod cluster;
mod collection;
mod comparison;
pub(crate) mod differences;
mod events;
mod explore;
mod json;
mod junit;
mod lab;
mod layout;
mod markdown;
mod matrix;
mod metrics;
mod printable;
pub(crate) mod qualification;
pub(crate) mod recovery;
pub(crate) mod recovery_plan;
mod repair;
mod repository;
mod restore_test;
mod restored;
mod runs;
mod salvage;
mod saved;
mod servers;
pub(crate) mod service;
pub(crate) mod service_calls;
mod skipped;
mod system;
pub(crate) mod tally;
mod text;
mod triage;
mod writer_status;

pub(crate) use account::{account_text, account_verification_json, account_verification_text};
pub(crate) use applied::{applied_configs_text, count_steps};
pub(crate) use audit::AuditReport;
pub(crate) use audit::AuditView;
pub(crate) use backup::{info_json, info_text, message_line, verification_json, verification_text};
pub(crate) use catalogue::drills_text;
pub use catalogue::{DrillGroup, drill_groups};
pub(crate) use catalogue::{describe_definitions, drill_json, drills_on_terminal, groups_text};
pub(crate) use cluster::{align_lines, cluster_lines, workload_lines};
pub(crate) use collection::{CollectedBackup, collection_text};
pub(crate) use comparison::comparison_counts;
pub(crate) use events::Events;
pub(crate) use explore::{
    defect_draft, exploration_junit, exploration_markdown, exploration_text, rate_text,
};
pub(crate) use json::{MatrixOutput, RunOutput, RunsOutput};
pub use json::{SCHEMAS, schema};
pub(crate) use lab::{lab_text, lab_welcome};
pub(crate) use layout::{Detail, elapsed_text};
pub(crate) use lifeboat_drill::internal::summary::restore_test_headline;
pub(crate) use lifeboat_drill::internal::summary::{app_answers, fold_equal};
pub use lifeboat_drill::internal::summary::{headline, restore_test_text};
pub use markdown::restore_test_markdown;
pub use matrix::MatrixReport;
pub(crate) use matrix::matrix_counts;
pub(crate) use metrics::restore_test_as_metrics;
pub(crate) use metrics::writer_as_metrics;
pub(crate) use printable::printable;
pub(crate) use repair::{
    consumer_json, consumer_text, republish_findings, republish_json, republish_text,
};
pub(crate) use repository::{
    Listing, listing_json, listing_text, moments_text, prune_json, prune_text,
    repository_verification_json, repository_verification_text, round_json, round_text,
};
pub use restore_test::restore_test_as_junit;
pub(crate) use restored::{
    account_plan_json, account_plan_text, account_restore_json, account_restore_text, plan_json,
    plan_text, restore_json, restore_text,
};
pub use runs::RunsReport;
pub(crate) use salvage::{salvage_rows, salvage_text};
pub(crate) use saved::{
    account_backup_json, account_backup_text, backup_json, backup_text, saved_configs_text,
};
pub(crate) use servers::{server_json, server_text};
pub(crate) use skipped::{skipped_count, skipped_lines};
pub(crate) use system::{
    system_backup_json, system_backup_text, system_info_text, system_plan_json, system_plan_text,
    system_point_json, system_point_text, system_restore_json, system_restore_text,
    system_round_json, system_round_text, system_verification_json, system_verification_text,
};
pub(crate) use triage::{brief_triage_text, situation_text, step_text, triage_text};
pub(crate) use writer_status::{Target, WriterStatus};

use lifeboat_drill::internal::summary::{align_right, text_table};

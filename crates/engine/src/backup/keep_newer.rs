//! Plans restores with a choice for the existing streams. A plan that keeps a stream backs it up once, to predict the merge.

use std::path::Path;

use futures_util::future::BoxFuture;

use super::error::Result;
use super::options::{AccountRestoreOptions, NewerMessages, RestoreOptions};
use super::plan::plan_account::{AccountPlan, plan_account_keeping};
use super::plan::plan_stream::plan_restore_keeping;
use super::plan::restore_plan::RestorePlan;
use super::plan::target_account::Keeping;
use super::save::backup_stream::back_up_replaced;
use super::stream_backup::StreamBackup;
use crate::jetstream::Connection;

/// Like [`plan_restore`](super::plan_restore), with a choice for the newer messages of a replaced stream.
pub fn plan_restore_with<'a>(
    connection: &'a Connection,
    directory: &'a Path,
    options: &'a RestoreOptions,
    newer_messages: NewerMessages,
) -> BoxFuture<'a, Result<(StreamBackup, RestorePlan)>> {
    plan_restore_keeping(connection, directory, options, keeping(newer_messages))
}

/// Like [`plan_account`](super::plan_account), with a choice for the newer messages of replaced streams.
pub fn plan_account_with<'a>(
    connection: &'a Connection,
    directory: &'a Path,
    options: &'a AccountRestoreOptions,
    newer_messages: NewerMessages,
) -> BoxFuture<'a, Result<AccountPlan>> {
    plan_account_keeping(connection, directory, options, keeping(newer_messages))
}

fn keeping(newer_messages: NewerMessages) -> Option<Keeping> {
    (newer_messages == NewerMessages::Keep).then_some(Keeping {
        back_up: back_up_replaced,
        only_consumer: None,
    })
}

//! Plans the restore of a stream that an interrupted replacement has deleted.
//!
//! Only the placeholder of that replacement says where the deleted stream is saved, and each restore deletes the placeholder.

use std::path::{Path, PathBuf};

use super::encrypted_streams::find_encrypted;
use crate::backup::options::IfExists;
use crate::backup::plan::restore_plan::{Action, RestorePlan};
use crate::backup::plan::target_account::TargetAccount;
use crate::backup::stream_backup::StreamBackup;
use crate::backup::subject_guard::{is_for_merge, placeholder_of};
use lifeboat_client::internal::absolute;
use lifeboat_model::internal::finding::topics;

impl RestorePlan {
    /// Says where the deleted stream is. Refuses to drop the newer messages that the replacement was asked to keep.
    pub(crate) fn check_interrupted_replacement(
        &mut self,
        target: &TargetAccount,
        backup: &StreamBackup,
        if_exists: IfExists,
    ) {
        let placeholder = target.stream(&placeholder_of(&self.stream));
        let is_deleted = matches!(self.action, Action::Create | Action::DeleteLeftover);
        let saved = &self.newer.saved_streams;
        let Some(placeholder) = placeholder.filter(|_| is_deleted) else {
            return;
        };
        let place = saved.last().map_or_else(
            || String::from("a directory named *-replaced-*"),
            |directory| describe_place(directory),
        );
        let is_way_back = saved.contains(&PathBuf::from(absolute(&backup.files.path)));
        let is_deliberate = if_exists == IfExists::Replace || is_way_back;
        if is_for_merge(&placeholder.config) && !is_deliberate {
            self.findings.add(topics::TAKES_LIVE_MESSAGES, format!(
                "an interrupted repair has saved the newer messages of the stream in {place}, and this restore would leave them out; repeat that repair unchanged"
            ));
        } else {
            self.findings.add(topics::INTERRUPTED_RESTORE, format!(
                "a replacement of it was interrupted; the stream that was deleted then is saved in {place}"
            ));
        }
    }
}

fn describe_place(directory: &Path) -> String {
    let file = find_encrypted(directory);
    file.as_deref().unwrap_or(directory).display().to_string()
}

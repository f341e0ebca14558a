//! Adjusts the changes of a round to the options of its writer and its repository.

use crate::repository::Repository;
use lifeboat_engine::internal::backup::Changes;
use lifeboat_engine::internal::continuity::concealed;
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::accident::Damage;

/// Removes the losses that are allowed, and the names that an encrypted repository must not show.
pub(super) fn adjust(changes: &mut Changes, repository: &Repository, allowed: Option<&NameFilter>) {
    for (stream, change) in &mut changes.streams {
        if allowed.is_some_and(|names| names.matches(stream)) {
            let allowed = std::mem::take(&mut change.loss);
            // A wipe is no deletion.
            change
                .loss
                .damages
                .extend(allowed.damages.into_iter().filter(Damage::ends_history));
            let removed = allowed.messages.max(allowed.undecided_messages);
            // A purge of most messages can be an accident even here.
            if removed >= change.baseline.live().len() {
                change.loss.undecided_messages = removed;
            }
        }
        if repository.is_encrypted() {
            change.baseline.conceal_consumers();
            for damage in &mut change.loss.damages {
                damage.rename_consumer(concealed);
            }
        }
    }
}

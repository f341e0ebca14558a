//! `repo`: lists, verifies, exports and prunes the repository of an account or of a system.

mod account;
mod stream;
mod system;
mod totals;

use super::Outcome;
use crate::cli::Repo;
pub(super) use account::cut_off;
pub(super) use system::prune_system;

pub(super) async fn run(command: Repo) -> Outcome {
    let outcome = match &command {
        Repo::List(options) => account::list(options).await,
        Repo::Verify(options) => account::verify(options).await,
        Repo::Export(options) => account::export(options).await,
        Repo::Prune(options) => account::prune(options).await,
    };
    if !outcome
        .as_ref()
        .is_err_and(|failure| failure.is_of_system())
    {
        return outcome;
    }
    match &command {
        Repo::List(options) => match &options.stream {
            Some(name) => stream::list(options, name).await,
            None => system::list(options).await,
        },
        Repo::Verify(options) => system::verify(options).await,
        Repo::Export(options) => system::export(options).await,
        Repo::Prune(options)
            if options.keep_from.is_none()
                && options.drop.is_empty()
                && options.drop_history.is_empty() =>
        {
            system::prune(options).await
        }
        // These options concern one account, and the error says where its repository is.
        Repo::Prune(_) => outcome,
    }
}

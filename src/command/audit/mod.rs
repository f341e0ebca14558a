//! `audit`: of one account, or of all accounts through the system account.

mod account;
mod result;
mod system;

use super::Outcome;
use super::output::start_output;
use super::report_files::MetricsFile;
use super::target::Target;
use crate::cli::Audit;

pub(super) async fn run(options: Audit) -> Outcome {
    start_output(&options.output);
    let metrics = MetricsFile::create(options.metrics.as_deref())?;
    match Box::pin(options.logins.open(options.all_accounts)).await? {
        Target::Account { connection, system } => {
            Box::pin(account::run(&options, connection, system, metrics)).await
        }
        Target::System(target) => Box::pin(system::run(&options, &target, metrics)).await,
    }
}

//! `audit`: of one account, or of all accounts through the system account.

mod account;
mod confirm;
mod result;
mod system;

use super::output::start_output;
use super::report_files::MetricsFile;
use super::{Failure, Outcome, connect};
use crate::cli::Audit;
use crate::exit::Exit;
use lifeboat_engine::jetstream::{ConnectSettings, Connection, Login};

pub(super) async fn run(options: Audit) -> Outcome {
    start_output(&options.output);
    let metrics = MetricsFile::create(options.metrics.as_deref())?;
    let system = connect::system_settings(&options.connect, &options.system)?;
    let connection = match &system {
        None if options.all_accounts => {
            return Err(Failure::new(
                Exit::Usage,
                "--all-accounts requires --sys-context, --sys-user or --sys-creds",
            ));
        }
        None => connect::open(&options.connect).await?,
        Some(system) => match open_account(&options, system).await? {
            Some(connection) => connection,
            None => return Box::pin(system::run(&options, system, metrics)).await,
        },
    };
    Box::pin(account::run(&options, connection, system, metrics)).await
}

/// Connects to the account that is audited beside the system account. Returns nothing if the options lead to none.
async fn open_account(
    options: &Audit,
    system: &ConnectSettings,
) -> Result<Option<Connection>, Failure> {
    let context = connect::context_name(&options.connect);
    if options.all_accounts {
        return Ok(None);
    }
    let own = connect::settings(&options.connect)?;
    let has_login = !matches!(own.login, Login::None)
        || own.tls.client.is_some()
        || own.servers.iter().any(|one| one.contains('@'));
    if context.is_some()
        && context == options.system.sys_context
        && format!("{own:?}") == format!("{system:?}")
    {
        return Ok(None);
    } else if has_login || context.is_some() {
        return connect::open(&options.connect).await.map(Some);
    }
    // Servers can give clients without a login an account. The default server is tried only if it belongs to the system.
    let is_default = |server: &String| {
        ["127.0.0.1", "localhost"]
            .iter()
            .any(|host| server.trim_end_matches(":4222").ends_with(host))
    };
    if own.servers == [connect::DEFAULT_SERVER] && !system.servers.iter().any(is_default) {
        return Ok(None);
    }
    Ok(connect::open(&options.connect).await.ok())
}

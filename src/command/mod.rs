//! Runs the commands.

mod accept;
mod audit;
mod backup;
mod beside;
mod completions;
mod conclusion;
mod config;
mod connect;
mod drill;
mod drill_backups;
mod failure;
mod file_mode;
mod files;
mod interrupt;
mod lab;
mod offline;
mod other_account;
mod output;
mod paths;
mod replaced_streams;
mod repo;
mod repo_place;
mod repo_source;
mod report;
mod report_files;
mod republish;
mod restore;
mod saved;
mod selection;
mod servers;
mod system_connect;
mod tally;
mod target;
mod triage;

use std::io;
use std::time::Duration;

pub(crate) use failure::Failure;
use failure::{exit_of_backup, exit_of_request, worst_exit};
use interrupt::{interruption, run_on_own_thread, unless};

use crate::cli::{
    Backup, Cli, Command, Config, Drill, Lab, Maintain, Names, Repo, Restore, Servers, first_steps,
};
use crate::exit::Exit;
use crate::ui;
use lifeboat_archive::internal::offline::remove_unfinished;
use lifeboat_model::internal::NameFilter;
use lifeboat_repair::internal::BucketKind;

type Outcome = Result<Exit, Failure>;

const SALVAGE_HINT: &str = "`lifeboat salvage SOURCE --out DIR` saves the messages that are intact";
/// How long threads that still read files may take to end.
const THREADS_END_WITHIN: Duration = Duration::from_millis(200);

/// Runs a command and returns the exit code. The binary does not poll futures itself, because it would compile all of
/// them again.
///
/// # Errors
/// If the threads can't be started.
pub(crate) fn run(cli: Cli) -> io::Result<Exit> {
    lifeboat_model::internal::release::set_commit(env!("BUILT_COMMIT"));
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    let exit = runtime.block_on(run_command(cli));
    // An interrupted command does not wait until a large file is read to its end.
    runtime.shutdown_timeout(THREADS_END_WITHIN);
    remove_unfinished();
    Ok(exit)
}

async fn run_command(cli: Cli) -> Exit {
    let Some(command) = cli.command else {
        // A script whose arguments are missing has to fail.
        ui::status(&first_steps());
        return Exit::Usage;
    };
    if cli.verbose {
        ui::enable_verbose();
    }
    file_mode::make_private(&command);
    let names_salvage = can_salvage(&command);
    let outcome = Box::pin(dispatch(command)).await;
    match outcome {
        Ok(exit) => {
            if exit == Exit::Damaged && names_salvage {
                ui::status(&format!("note: {SALVAGE_HINT}"));
            }
            exit
        }
        Err(failure) => {
            let hint = (failure.exit == Exit::Damaged && names_salvage).then_some(SALVAGE_HINT);
            ui::report_error_with(&*failure.error, failure.exit, hint);
            failure.exit
        }
    }
}

async fn dispatch(command: Command) -> Outcome {
    match command {
        Command::Drill(Drill::Run(options)) => Box::pin(drill::run::run(options)).await,
        Command::Drill(Drill::Explore(options)) => Box::pin(drill::explore::run(options)).await,
        Command::Drill(Drill::Init(options)) => drill::init::run(*options).await,
        Command::Drill(drill @ (Drill::Check { .. } | Drill::List { .. } | Drill::Show { .. })) => {
            run_on_own_thread(move || run_drills(drill)).await
        }
        Command::Drill(drill) => Box::pin(unless_interrupted(run_drills(drill))).await,
        Command::Qualify(options) => {
            Box::pin(unless_interrupted(drill::qualify::run(*options))).await
        }
        Command::Lab(lab) => Box::pin(run_lab(*lab)).await,
        Command::Servers(command) => Box::pin(run_servers(command)).await,
        Command::Backup(Backup::Stream(options)) if options.to.repo.is_some() => {
            backup::stream::to_repo(*options).await
        }
        Command::Backup(Backup::Stream(options)) => {
            unless_interrupted(backup::stream::run(*options)).await
        }
        Command::Repo(command) => Box::pin(unless_interrupted(repo::run(*command))).await,
        Command::Restore(Restore::Test(options)) => {
            unless_interrupted(restore::test::run(*options)).await
        }
        Command::Audit(options) => unless_interrupted(audit::run(*options)).await,
        Command::Accept(options) => Box::pin(unless_interrupted(accept::run(*options))).await,
        Command::Triage(options) if options.apply => Box::pin(triage::apply::run(*options)).await,
        Command::Triage(options) => unless_interrupted(triage::run(*options)).await,
        Command::Config(config) => unless_interrupted(configure(*config)).await,
        // The following commands clean up after an interruption.
        Command::Backup(Backup::Account(options)) => backup::account::run(*options).await,
        Command::Backup(Backup::System(options)) => Box::pin(backup::system::run(*options)).await,
        Command::Restore(Restore::System(options)) => {
            Box::pin(restore::system::run(*options)).await
        }
        Command::Restore(Restore::Stream(options)) => restore::stream::run(*options).await,
        Command::Restore(Restore::Account(options)) => restore::account::run(*options).await,
        Command::Republish(options) => Box::pin(republish::run(*options)).await,
        Command::Restore(Restore::Keys(options)) => {
            Box::pin(restore::values::run(*options, BucketKind::Keys)).await
        }
        Command::Restore(Restore::Objects(options)) => {
            Box::pin(restore::values::run(*options, BucketKind::Objects)).await
        }
        Command::Restore(Restore::Consumer(options)) => {
            Box::pin(restore::consumer::run(*options)).await
        }
        Command::Info(options) => files::info::run(options).await,
        Command::Verify(options) => files::verify::run(options).await,
        Command::Cat(options) => files::cat::run(options).await,
        Command::Convert(options) => files::convert::run(options).await,
        Command::Extract(options) => files::extract::run(options).await,
        Command::Salvage(options) => files::salvage::run(*options).await,
        Command::Report(options) => report::run(&options),
        Command::Merge(options) => drill::merge::partitions(&options),
        Command::Schema { name } => completions::schema(&name),
        Command::Completions { shell } => completions::completions(shell),
        Command::Man { directory } => completions::man(&directory),
        Command::Maintain(command) => Box::pin(unless_interrupted(run_maintenance(command))).await,
    }
}

async fn run_servers(command: Servers) -> Outcome {
    match command {
        Servers::List { json } => servers::list(json),
        Servers::Fetch { versions } => unless_interrupted(servers::fetch(&versions)).await,
        Servers::Compare(options) => Box::pin(drill::compare::run(*options)).await,
    }
}

/// Whether a salvage may help if the command finds damage.
fn can_salvage(command: &Command) -> bool {
    if let Command::Repo(repo) = command {
        return matches!(**repo, Repo::Export(_));
    }
    !matches!(command, Command::Salvage(_) | Command::Backup(_))
}

/// Runs something until it is interrupted. Dropping it stops its servers and removes its files.
async fn unless_interrupted(work: impl Future<Output = Outcome>) -> Outcome {
    unless(interruption(), work).await
}

async fn run_drills(drill: Drill) -> Outcome {
    match drill {
        Drill::Run(options) => drill::run::run(options).await,
        Drill::Service(options) => Box::pin(drill::service::run(*options)).await,
        Drill::Init(options) => drill::init::run(*options).await,
        Drill::List { scenarios, json } => drill::scenarios::list(&scenarios, json),
        Drill::Show { name } => drill::scenarios::show(&name),
        Drill::Check { scenarios, server } => drill::scenarios::check(&scenarios, &server).await,
        Drill::Matrix(options) => drill::matrix::run(options).await,
        Drill::Explore(options) => drill::explore::run(options).await,
        Drill::Overrides { scenarios } => drill::overrides::update(&scenarios).await,
        Drill::Sweep {
            kube_context,
            dry_run,
        } => drill::kubernetes::sweep(&kube_context, dry_run).await,
        Drill::Helm { guard, arguments } => drill::kubernetes::helm(&guard, &arguments).await,
    }
}

async fn run_maintenance(command: Maintain) -> Outcome {
    match command {
        Maintain::Merge(options) => drill::merge::any_runs(&options),
        Maintain::NegativeControl(options) => drill::negative_control::run(options).await,
    }
}

/// `lab up` and `lab serve` clean up after an interruption. With `--stdio`, dropping the lab does that. The others only send
/// requests.
async fn run_lab(lab: Lab) -> Outcome {
    match lab {
        Lab::Up(options) if options.stdio => {
            unless_interrupted(lab::stdio::run(options.serve)).await
        }
        Lab::Up(options) => lab::up::run(*options).await,
        Lab::Serve(options) => lab::serve::run(*options).await,
        Lab::Status { lab, watch, json } => {
            unless_interrupted(lab::status::run(&lab, watch, json)).await
        }
        Lab::List { json } => unless_interrupted(lab::status::list(json)).await,
        Lab::Step(step) => unless_interrupted(lab::control::step(step)).await,
        Lab::Next(options) => unless_interrupted(lab::control::next(&options)).await,
        Lab::History { write, lab } => unless_interrupted(lab::control::history(&lab, write)).await,
        Lab::Down(options) => unless_interrupted(lab::control::down(&options)).await,
    }
}

async fn configure(config: Config) -> Outcome {
    match config {
        Config::Save(options) => config::save::run(options).await,
        Config::Apply(options) => config::apply::run(options).await,
    }
}

impl From<&Names> for NameFilter {
    fn from(names: &Names) -> Self {
        Self {
            include: names.include.clone(),
            exclude: names.exclude.clone(),
        }
    }
}

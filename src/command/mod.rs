//! Runs the commands.

mod audit;
mod audit_backups;
mod backup;
mod backup_account;
mod cat;
mod completions;
mod config_apply;
mod config_save;
mod connect;
mod convert;
mod docs;
mod drill;
mod drill_explore;
mod drill_init;
mod drill_matrix;
mod drill_run;
mod extract;
mod failure;
mod file_mode;
mod info;
mod interrupt;
mod lab;
mod lab_serve;
mod lab_status;
mod lab_up;
mod matrix_files;
mod merge;
mod negative_control;
mod offline;
mod output;
mod partition_file;
mod repo;
mod repo_backup;
mod repo_source;
mod report;
mod report_files;
mod restore;
mod restore_account;
mod restore_test;
mod salvage;
mod server_config;
mod servers;
mod verify;

use std::io;
use std::time::Duration;

pub(crate) use failure::Failure;
use failure::{exit_of_backup, exit_of_request};
use interrupt::interruption;

use crate::cli::{
    Backup, Cli, Command, Config, Drill, FIRST_STEPS, Lab, Maintain, Names, Restore, Servers,
};
use crate::exit::Exit;
use crate::ui;
use lifeboat_archive::model::NameFilter;
use lifeboat_archive::offline::remove_unfinished;
use lifeboat_engine::backup::BackupError;

type Outcome = Result<Exit, Failure>;

const SALVAGE_HINT: &str = "`lifeboat salvage SOURCE --out DIR` saves the messages that are intact";
/// How long threads that still read files may take to end.
const THREADS_END_WITHIN: Duration = Duration::from_millis(200);

/// Runs a command and returns the exit code. The binary does not poll futures itself, because it would compile all of
/// them again.
///
/// # Errors
/// If the threads can't be started.
pub fn run(cli: Cli) -> io::Result<Exit> {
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
        ui::status(FIRST_STEPS);
        return Exit::Usage;
    };
    if cli.verbose {
        ui::enable_verbose();
    }
    file_mode::make_private(&command);
    let names_salvage = can_salvage(&command);
    let outcome = match command {
        Command::Drill(Drill::Run(options)) => Box::pin(drill_run::run(options)).await,
        Command::Drill(Drill::Explore(options)) => Box::pin(drill_explore::run(options)).await,
        Command::Drill(drill) => Box::pin(unless_interrupted(run_drills(drill))).await,
        Command::Lab(lab) => Box::pin(run_lab(*lab)).await,
        Command::Servers(Servers::List { json }) => servers::list(json),
        Command::Servers(Servers::Fetch { versions }) => {
            unless_interrupted(servers::fetch(&versions)).await
        }
        Command::Backup(Backup::Stream(options)) if options.to.repo.is_some() => {
            backup::to_repo(*options).await
        }
        Command::Backup(Backup::Stream(options)) => unless_interrupted(backup::run(*options)).await,
        Command::Repo(command) => Box::pin(unless_interrupted(repo::run(*command))).await,
        Command::Restore(Restore::Test(options)) => {
            unless_interrupted(restore_test::run(*options)).await
        }
        Command::Audit(options) => unless_interrupted(audit::run(*options)).await,
        Command::Config(config) => unless_interrupted(configure(*config)).await,
        // The following commands clean up after an interruption.
        Command::Backup(Backup::Account(options)) => backup_account::run(*options).await,
        Command::Restore(Restore::Stream(options)) => restore::run(*options).await,
        Command::Restore(Restore::Account(options)) => restore_account::run(*options).await,
        Command::Info(options) => info::run(options).await,
        Command::Verify(options) => verify::run(options).await,
        Command::Cat(options) => cat::run(options).await,
        Command::Convert(options) => convert::run(options).await,
        Command::Extract(options) => extract::run(options).await,
        Command::Salvage(options) => salvage::run(*options).await,
        Command::Report(options) => report::run(&options),
        Command::Merge(options) => merge::partitions(&options),
        Command::Schema { name } => completions::schema(&name),
        Command::Completions { shell } => completions::completions(shell),
        Command::Man { directory } => completions::man(&directory),
        Command::Maintain(command) => Box::pin(unless_interrupted(run_maintenance(command))).await,
    };
    match outcome {
        Ok(exit) => {
            if exit == Exit::Damaged && names_salvage {
                ui::status(&format!("note: {SALVAGE_HINT}"));
            }
            exit
        }
        Err(failure) => {
            let hint =
                Some(SALVAGE_HINT).filter(|_| failure.exit == Exit::Damaged && names_salvage);
            ui::report_error_with(&*failure.error, failure.exit, hint);
            failure.exit
        }
    }
}

/// Whether a salvage may help if the command finds damage.
fn can_salvage(command: &Command) -> bool {
    if let Command::Restore(restore) = command {
        return match restore {
            Restore::Stream(options) => options.source.repo.is_none(),
            Restore::Account(options) => options.source.repo.is_none(),
            Restore::Test(options) => options.source.repo.is_none(),
        };
    }
    !matches!(
        command,
        Command::Salvage(_) | Command::Backup(_) | Command::Repo(_)
    )
}

/// Runs something until it is interrupted. Dropping it stops its servers and removes its files.
async fn unless_interrupted(work: impl Future<Output = Outcome>) -> Outcome {
    tokio::select! {
        outcome = work => outcome,
        () = interruption() => Err(Failure::from(BackupError::Interrupted)),
    }
}

async fn run_drills(drill: Drill) -> Outcome {
    match drill {
        Drill::Run(options) => drill_run::run(options).await,
        Drill::Init(options) => drill_init::run(*options).await,
        Drill::List { scenarios, json } => drill::list(&scenarios, json),
        Drill::Show { name } => drill::show(&name),
        Drill::Check { scenarios, server } => drill::check(&scenarios, &server).await,
        Drill::Matrix(options) => drill_matrix::run(options).await,
        Drill::Explore(options) => drill_explore::run(options).await,
    }
}

async fn run_maintenance(command: Maintain) -> Outcome {
    match command {
        Maintain::Docs(options) => docs::run(&options),
        Maintain::Merge(options) => merge::any_runs(&options),
        Maintain::NegativeControl(options) => negative_control::run(options).await,
    }
}

/// `lab up` and `lab serve` clean up after an interruption. The others only send requests.
async fn run_lab(lab: Lab) -> Outcome {
    match lab {
        Lab::Up(options) => lab_up::run(*options).await,
        Lab::Serve(options) => lab_serve::run(*options).await,
        Lab::Status { lab, watch, json } => {
            unless_interrupted(lab_status::run(&lab, watch, json)).await
        }
        Lab::List => unless_interrupted(lab_status::list()).await,
        Lab::Step(step) => unless_interrupted(lab::step(step)).await,
        Lab::Next(lab) => unless_interrupted(lab::next(&lab)).await,
        Lab::History { write, lab } => unless_interrupted(lab::history(&lab, write)).await,
        Lab::Down { discard, json, lab } => {
            unless_interrupted(lab::down(&lab, discard, json)).await
        }
    }
}

async fn configure(config: Config) -> Outcome {
    match config {
        Config::Save(options) => config_save::run(options).await,
        Config::Apply(options) => config_apply::run(options).await,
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

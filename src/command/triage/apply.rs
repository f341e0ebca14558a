//! `triage --apply`: starts or continues a recovery, and prints how it has ended.

use super::host::CommandHost;
use super::journal_file::{FILE, JournalFile};
use super::operator::Operator;
use super::saved_streams;
use crate::cli::Triage as Arguments;
use crate::command::conclusion::Conclusion;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::recovery::RecoveryReport;
use crate::report::{brief_triage_text, triage_text};
use crate::ui;
use lifeboat_triage::internal::Triage;
use lifeboat_triage::internal::recovery::{Ending, RecoveryOptions, recover};

pub(crate) async fn run(arguments: Arguments) -> Outcome {
    let operator = Operator::new(&arguments);
    let interrupted = JournalFile::read(&arguments)?;
    if let Some(file) = &interrupted {
        let minutes = file.elapsed().as_secs() / 60;
        operator.tell(&format!(
            "Continuing the recovery in {FILE}, which began {minutes} min ago."
        ))?;
    }
    let mut host = CommandHost {
        operator,
        file: interrupted.unwrap_or_else(|| JournalFile::begin(&arguments)),
        arguments,
        report: RecoveryReport::default(),
    };
    let outcome = Box::pin(recover_and_conclude(&mut host)).await;
    let CommandHost {
        arguments,
        operator,
        file,
        report,
    } = &host;
    if let Err(failure) = saved_streams::encrypt(arguments, &file.journal.saved_streams).await {
        ui::status(&format!(
            "warning: replaced streams may stay unencrypted: {failure}"
        ));
    }
    if arguments.json {
        let error = outcome.as_ref().err().map(Failure::to_string);
        let is_recovered = error.is_none() && !arguments.dry_run;
        let result = report.json(
            &file.journal,
            is_recovered,
            error.as_deref(),
            file.elapsed(),
        );
        ui::print(&serde_json::to_string_pretty(&result)?)?;
    } else if let Some(table) = report.table().filter(|_| JournalFile::exists()) {
        // A recovery that has ended has printed its table, and removed its journal.
        operator.tell(&format!("\n{table}"))?;
    }
    outcome.map_err(|failure| {
        if !JournalFile::exists() || arguments.dry_run {
            return failure;
        }
        let text = format!("{failure}; the same command continues the recovery, in this directory");
        Failure::new(failure.exit, text)
    })
}

async fn recover_and_conclude(host: &mut CommandHost) -> Outcome {
    saved_streams::decrypt(&host.arguments, &host.file.journal.saved_streams)?;
    let options = RecoveryOptions {
        is_dry_run: host.arguments.dry_run,
        is_attended: host.operator.is_present,
        has_agreed: host.operator.has_agreed,
        lost: host.arguments.lost.clone(),
    };
    let (triage, ending) = recover(host, &options).await?;
    match ending {
        Ending::Done => Box::pin(finish(host, &triage)).await,
        Ending::BeforeStreams(work) => Box::pin(host.stream_repairs(&triage).preview(&work)).await,
        Ending::BeforeSteps => {
            host.operator.tell(&triage_text(&triage, ui::detail()))?;
            Ok(Conclusion::new(&triage.findings, &host.arguments.allow.allowances()).exit())
        }
        Ending::Undecided => {
            let text = triage_text(&triage, ui::detail());
            host.operator.tell(&format!("\n{text}"))?;
            let reason = "the recovery is not finished, because it needs time or your decision";
            Err(Failure::new(Exit::Inconclusive, reason))
        }
    }
}

async fn finish(host: &mut CommandHost, triage: &Triage) -> Outcome {
    if JournalFile::exists() && !host.arguments.dry_run {
        // No count needs the replaced streams any more.
        let directories = std::mem::take(&mut host.file.journal.saved_streams);
        saved_streams::encrypt(&host.arguments, &directories).await?;
        let text = host
            .report
            .text(&host.file.journal, triage, host.file.elapsed());
        host.operator.tell(&format!("\n{text}"))?;
        JournalFile::remove()?;
    } else {
        host.operator.tell(&brief_triage_text(triage))?;
    }

    let allowances = host.arguments.allow.allowances();
    let exit = Conclusion::new(&triage.findings, &allowances).exit();
    if exit != Exit::Done {
        return Err(Failure::new(
            exit,
            "a check that could reveal a loss has not run",
        ));
    }
    Ok(Conclusion::new(&host.report.all_findings(&host.file.journal), &allowances).exit())
}

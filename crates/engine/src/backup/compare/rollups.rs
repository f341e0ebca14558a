//! Finds the messages of a backup that a rollup has removed from the restored stream. A restored mirror can receive one
//! from its upstream at once.

use std::collections::BTreeMap;

use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result};
use crate::backup::restore_job::RestoreJob;
use lifeboat_client::internal::{Lookup, ReadAhead};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::effects::Rollup;

/// Returns the missing messages whose subject, or stream, now begins with a later rollup.
pub(super) async fn find_rolled_up(job: &RestoreJob<'_>, missing: Sequences) -> Result<Sequences> {
    let archive = job.backup.archive.clone();
    let group = move || {
        let mut subjects = BTreeMap::<String, Vec<u64>>::new();
        let read = archive.messages(Some(&missing), &mut |message| {
            let sequences = subjects.entry(message.subject_text().into_owned());
            sequences.or_default().push(message.sequence);
            Ok(())
        });
        subjects.insert(String::from(">"), missing.iter().collect());
        read.map(|()| subjects)
    };
    let subjects = run_blocking(group).await??;
    let lookups = subjects.keys().map(|subject| (&**subject, Lookup::From(1)));
    let lookups: Vec<_> = lookups.collect();
    let (mut rolled_up, mut read_ahead) = (Sequences::default(), ReadAhead::new(job.connection));
    let (stream, last) = (&job.plan.stream, job.backup.scan.last_sequence);
    let connection = job.guarded().await?;
    let reading = connection.look_up(stream, &lookups, &mut read_ahead, |index, first| {
        let (subject, _) = lookups[index];
        let first = first.filter(|first| first.sequence > last);
        let scope = first.as_ref().and_then(|first| Rollup::of(&first.headers));
        if scope.is_some_and(|scope| subject != ">" || scope == Rollup::Stream) {
            rolled_up.extend(&subjects[subject]);
        }
    });
    let read = reading.await;
    read.map_err(|error| BackupError::comparison_incomplete(stream, &error))?;
    Ok(rolled_up)
}

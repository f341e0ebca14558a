//! Reads from backups what the model needs to decide whether a copy and its upstream have the same history.

use bytes::Bytes;
use serde_json::Value;

use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use crate::backup::stream_backup::StreamBackup;

use crate::copies::{SOURCE_HEADER, SourcePosition, UpstreamName};

use lifeboat_model::internal::continuity::{
    CopiedContent, Fit, LastCopied, Mark, SavedUpstream, UpstreamStart,
};
use lifeboat_model::internal::{Sequences, StoredMessage, copy_configs, parse_time_ns};

fn as_upstream(backup: &StreamBackup) -> SavedUpstream {
    let manifest = backup.files.manifest.as_ref();
    SavedUpstream {
        start: UpstreamStart {
            created_ns: manifest
                .and_then(|manifest| parse_time_ns(manifest.stream_created.as_deref()?)),
            first: backup.files.state().and_then(|state| {
                Some(Mark::new(state.first_seq, parse_time_ns(&state.first_ts)?))
            }),
        },
        oldest: backup.scan.live.min(),
        newest: backup.scan.live.max(),
        ended_ns: backup.end_time_ns(),
    }
}

/// Whether a copy that stays, and is not ahead of a backup of its upstream, is known to have the history of that.
pub(super) async fn is_copy_of(last: &LastCopied, backup: &StreamBackup) -> bool {
    if last.is_covered_by(&as_upstream(backup)) {
        return true;
    }
    // A source can have copied an old message later.
    let original = read_up_to(backup, last.sequence).await;
    original.is_some_and(|original| last.equals(&original) == Some(true))
}

/// Compares the backup of a copy with a backup of its upstream from another time.
pub(super) async fn fit_backups(
    last: &LastCopied,
    copy: &StreamBackup,
    upstream: &StreamBackup,
) -> Fit {
    let original = read_up_to(upstream, last.sequence).await;
    last.fit_backup(
        copy.last_time_ns(),
        &as_upstream(upstream),
        original.as_ref(),
    )
}

/// Returns one for each key in the [`SOURCE_HEADER`]. A mirror has no key.
pub(super) async fn read_last_copied(
    backup: &StreamBackup,
    keys: Vec<Option<String>>,
) -> Result<Vec<LastCopied>> {
    let (archive, live) = (backup.archive.clone(), backup.scan.live.clone());
    let is_counter = (backup.config()?.get("allow_msg_counter")).is_some_and(|set| set == true);
    run_blocking(move || {
        let mut all = vec![LastCopied::default(); keys.len()];
        archive.messages(Some(&live), &mut |message| {
            let header = message.header(SOURCE_HEADER).unwrap_or_default();
            for (key, last) in keys.iter().zip(&mut all) {
                let sequence = match key {
                    Some(key) => {
                        SourcePosition::parse(header, key).map(|position| position.sequence)
                    }
                    None => Some(message.sequence),
                };
                let Some(sequence) = sequence else { continue };
                (last.sequence, last.time_ns) = (sequence, Some(message.time_ns));
                if key.is_none() {
                    last.content = CopiedContent::Time;
                } else if let CopiedContent::Payload(payload) = &mut last.content {
                    message.payload.clone_into(payload);
                } else if !is_counter {
                    last.content = CopiedContent::Payload(message.payload.to_vec());
                }
            }
            Ok(())
        })?;
        Ok(all)
    })
    .await?
}

/// Returns how far the backup has copied an upstream, also if limits or workers have removed the last message.
pub(super) fn with_removed(
    last: LastCopied,
    backup: &StreamBackup,
    key: Option<&str>,
) -> Result<LastCopied> {
    let position = if let Some(key) = key {
        let is_it =
            |source: &&Value| UpstreamName::of(source).is_some_and(|name| name.header_key() == key);
        let recorded = backup.files.source_positions()?;
        copy_configs(backup.config()?)
            .filter(is_it)
            .filter_map(|source| recorded.get(source))
            .max()
    } else {
        (!last.is_stored()).then(|| backup.last_sequence())
    };
    let later = position.filter(|position| last.sequence < *position);
    Ok(later.map_or(last, |sequence| {
        LastCopied::at(sequence, backup.end_time_ns())
    }))
}

/// Returns the last message of a backup up to a sequence, without its subject and headers.
async fn read_up_to(backup: &StreamBackup, last: u64) -> Option<StoredMessage> {
    let live = &backup.scan.live;
    let wanted = Sequences::from([live.select(live.rank(last).checked_sub(1)?)?]);
    let archive = backup.archive.clone();
    let reading = run_blocking(move || {
        let mut found = None;
        let read = archive.messages(Some(&wanted), &mut |message| {
            found = Some(StoredMessage {
                sequence: message.sequence,
                time_ns: message.time_ns,
                payload: message.payload.to_vec().into(),
                subject: String::new(),
                headers: Bytes::new(),
            });
            Ok(())
        });
        read.ok().and(found)
    });
    reading.await.ok()?
}

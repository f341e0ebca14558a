//! Reads the messages of several archives, one after the other.

use super::archive::{Archive, MessageSource};
use super::error::{ArchiveError, Result};
use super::message::Message;
use super::visitor::{VisitResult, VisitStop};
use lifeboat_model::internal::Sequences;

struct Concatenation(Vec<(Archive, Sequences)>);

impl Archive {
    /// Returns the selected messages of several archives as one, which can't be scanned. The sequences of each archive must be
    /// higher than those of the previous ones. Reading fails if an archive lacks one of its messages.
    pub fn concatenate(parts: Vec<(Self, Sequences)>) -> Self {
        Self::of_messages(Concatenation(parts))
    }
}

impl MessageSource for Concatenation {
    fn read(
        &self,
        live: Option<&Sequences>,
        on_message: &mut dyn FnMut(&Message<'_>) -> VisitResult,
    ) -> Result<()> {
        for (archive, own) in &self.0 {
            let wanted = live.map_or_else(|| own.clone(), |live| own & live);
            if wanted.is_empty() {
                continue;
            }
            let (mut found, mut has_ended) = (0, false);
            archive.messages(Some(&wanted), &mut |message| {
                found += 1;
                let visited = on_message(message);
                has_ended = matches!(visited, Err(VisitStop::EndedEarly));
                visited
            })?;
            if has_ended {
                break;
            }
            if found != wanted.len() {
                let reason = format!("it has {found} of {} messages", wanted.len());
                let failed = ArchiveError::io(format!("reading {archive:?}"));
                return Err(failed(std::io::Error::other(reason)));
            }
        }
        Ok(())
    }
}

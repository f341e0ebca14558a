//! Tells a removed message from one that the server can't read. Servers respond to both with "no message found".

use super::additions::{Additions, NotFound};
use crate::backup::error::Result;
use lifeboat_model::internal::count;

const ADVICE: &str = "check the log and the disk of the stream's leader, and back up again";

impl Additions<'_> {
    /// Reports what the server did not find, and still lists.
    pub(super) async fn report_unreadable(&mut self) -> Result<()> {
        let NotFound {
            sequences,
            subjects,
        } = std::mem::take(&mut self.not_found);
        let stored = self.stored_among(sequences - &self.saved.sequences).await?;
        if let Some(first) = stored.min() {
            self.saved.report(format!(
                "the stream has {} from sequence {first} on that the server could not read; {ADVICE}",
                count(stored.len(), "message")
            ));
        }
        if subjects.is_empty() {
            return Ok(());
        }
        let (connection, mut listed) = (self.connection, Vec::new());
        let listing = connection.list_subjects(&self.stream, 0, |subject| {
            listed.extend(subjects.contains(&subject).then_some(subject));
        });
        listing.await.map_err(self.failed())?;
        for subject in &listed {
            let is_unreadable = connection.is_unreadable(&self.stream, subject).await;
            if is_unreadable.map_err(self.failed())? {
                self.saved.report(format!(
                    "the stream has subject {subject:?} and maybe others that the server could not read; {ADVICE}"
                ));
                break;
            }
        }
        Ok(())
    }
}

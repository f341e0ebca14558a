//! Finds the subjects that a stream has and its archive lacks, because their old messages were removed during the snapshot.

use std::collections::HashMap;

use serde_json::{Value, json};

use super::merge::Repair;
use super::subject_index::{SubjectHasher, SubjectIndex};
use crate::backup::error::Result;
use lifeboat_archive::internal::{ArchiveFormat, VisitStop};
use lifeboat_client::internal::SUBJECTS_PER_PAGE;

struct Subjects {
    /// Whether they need more than one page. The server sorts all of them for each page.
    are_many: bool,
    /// The first sequence of the result that counts as the state of its subject.
    first: u64,
}

impl Repair<'_> {
    /// A sequence that the stream has reached.
    pub(super) fn reached(&self) -> u64 {
        self.kept.max().unwrap_or(0)
    }

    /// Whether the result may lack a subject. Many subjects are not listed for that.
    pub(super) async fn may_lack_subjects(&self) -> Result<bool> {
        let subjects = self.fetch_subjects().await?;
        Ok(subjects.are_many || !self.lacking_among_few(subjects.first).await?.is_empty())
    }

    /// Returns the subjects that the stream has and the result lacks.
    pub(super) async fn lacking_subjects(&self) -> Result<Vec<String>> {
        let subjects = self.fetch_subjects().await?;
        match subjects.are_many {
            true => self.lacking_among_many(subjects.first).await,
            false => self.lacking_among_few(subjects.first).await,
        }
    }

    async fn fetch_subjects(&self) -> Result<Subjects> {
        let (additions, body) = (&self.additions, json!({}));
        let info =
            (additions.connection).ask_leader::<Value>(&additions.stream, &body, self.reached());
        let state = info.await.map_err(self.additions.failed())?["state"].take();
        Ok(Subjects {
            are_many: state["num_subjects"].as_u64().unwrap_or(0) > SUBJECTS_PER_PAGE,
            // If the eviction overtook the server's reader, an evicted message can be an old one of its subject.
            first: match self.received.scan.format {
                ArchiveFormat::Block => 0,
                ArchiveFormat::Message => state["first_seq"].as_u64().unwrap_or(0),
            },
        })
    }

    /// Reads the archive only until it has shown every subject.
    async fn lacking_among_few(&self, first: u64) -> Result<Vec<String>> {
        let (hasher, mut listed) = (SubjectHasher::default(), HashMap::new());
        let listing = (self.additions.connection).list_subjects(
            &self.additions.stream,
            self.reached(),
            |subject| {
                listed.insert(hasher.hash(subject.as_bytes()), subject);
            },
        );
        listing.await.map_err(self.additions.failed())?;
        let lacking = self.fold(listed, move |listed, message| {
            if message.sequence >= first {
                listed.remove(&hasher.hash(message.subject));
            }
            match listed.is_empty() {
                true => Err(VisitStop::EndedEarly),
                false => Ok(()),
            }
        });
        Ok(lacking.await?.into_values().collect())
    }

    /// Keeps only the names of the lacking subjects in memory.
    async fn lacking_among_many(&self, first: u64) -> Result<Vec<String>> {
        let index = self.fold(SubjectIndex::default(), SubjectIndex::add);
        let (index, mut lacking) = (index.await?, Vec::new());
        let listing = (self.additions.connection).list_subjects(
            &self.additions.stream,
            self.reached(),
            |subject| {
                if index.get(&subject).is_none_or(|state| state.newest < first) {
                    lacking.push(subject);
                }
            },
        );
        listing.await.map_err(self.additions.failed())?;
        Ok(lacking)
    }
}

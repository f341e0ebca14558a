//! Finds the consumers that a stream has lost since its backups, and those that have lost their positions.

use super::Pair;
use crate::audit::absence::{Absence, AbsenceKind};
use crate::audit::facts::StreamFacts;
use crate::audit::reader::Reader;
use crate::jetstream::{ConsumerInfo, StreamInfo};

impl Pair<'_> {
    /// Positions are compared only in a stream that has `continued` its backups.
    pub(super) async fn compare_consumers(
        self,
        pairs: &[Self],
        stream: &StreamFacts,
        continued: Option<&StreamInfo>,
    ) -> Vec<Absence> {
        let find = |consumer| {
            pairs
                .iter()
                .find_map(|one| one.find_lost_position(consumer, continued?))
        };
        let mut absences = Vec::from_iter(stream.consumers.iter().filter_map(find));
        // With a login, each backup could cost a request.
        let is_free = matches!(self.reader, Reader::System(_));
        for pair in &pairs[..if is_free { pairs.len() } else { 1 }] {
            absences.extend(pair.find_lost_consumers(stream).await);
        }
        absences
    }

    fn find_lost_position(self, consumer: &ConsumerInfo, info: &StreamInfo) -> Option<Absence> {
        let floor = self
            .baseline
            .holdings()
            .lost_ack_floor(consumer, &info.state)?;
        let remedy = match info.config["retention"] == "limits" {
            true => format!(
                "create it again with the start sequence {}",
                floor.saturating_add(1)
            ),
            false => String::from(
                "do not delete it, because a queue can drop its jobs with it; compare the jobs with those of the backup",
            ),
        };
        let what = format!(
            "consumer {} had acknowledged up to sequence {floor}, has started again, and is at {} now; {remedy}",
            consumer.name, consumer.delivered.stream
        );
        Some(Absence {
            consumer: Some(consumer.name.clone()),
            ack_floor: Some(floor),
            detail: format!("{what}, or pass --dismiss if that is intended"),
            ..self.absence(AbsenceKind::PositionGone, &what, false)
        })
    }

    async fn find_lost_consumers(self, stream: &StreamFacts) -> Vec<Absence> {
        let (baseline, listed) = (self.baseline, stream.consumers.iter());
        let mut lacking = baseline.lacking_consumers(
            listed
                .map(|one| &one.name)
                .chain(&stream.unresponsive_consumers),
        );
        if let Reader::Account(connection) = self.reader
            && !lacking.is_empty()
        {
            // The audit reports a list without a response by itself.
            let names = connection.consumer_names(self.name).await;
            lacking = names
                .map(|names| baseline.lacking_consumers(names.iter()))
                .unwrap_or_default();
        }
        let absences = lacking.into_iter().map(|consumer| Absence {
            consumer: Some(consumer),
            ..self.absence(
                AbsenceKind::ConsumerGone,
                "the stream lacks this consumer",
                false,
            )
        });
        absences.collect()
    }
}

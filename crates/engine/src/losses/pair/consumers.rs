//! Finds the consumers that a stream has lost since its backups, and those that have lost their positions.

use super::Pair;
use crate::backup::{ConsumerSite, PositionLoss};
use crate::losses::absence::{Absence, AbsenceKind};
use crate::losses::dismissal::acceptance_of;
use crate::losses::reader::Reader;
use crate::losses::running_stream::RunningStream;
use lifeboat_client::internal::{ConsumerInfo, StreamInfo};
use lifeboat_model::internal::accident::Damage;
use lifeboat_model::internal::continuity::{LostPosition, Sighting, is_recreated};

impl Pair<'_> {
    /// Positions are compared only in a stream that has `continued` its backups. The consumers in a backup of an outage are not
    /// those of the restored stream.
    pub(super) async fn compare_consumers(
        self,
        pairs: &[Self],
        stream: RunningStream<'_>,
        sighting: &Sighting,
        continued: Option<&StreamInfo>,
    ) -> Vec<Absence> {
        let mut absences = self
            .find_differences(pairs, stream, sighting, continued)
            .await;
        if !absences.is_empty() {
            let valid = Vec::from_iter(pairs.iter().copied().filter(|pair| {
                !self.is_of_outage(pair.backup, &pair.baseline.sighting(), sighting)
            }));
            if valid.len() < pairs.len() {
                absences = self
                    .find_differences(&valid, stream, sighting, continued)
                    .await;
            }
        }
        absences
    }

    async fn find_differences(
        self,
        pairs: &[Self],
        stream: RunningStream<'_>,
        sighting: &Sighting,
        continued: Option<&StreamInfo>,
    ) -> Vec<Absence> {
        // A backup from between the loss of a position and its restore has the wrong one.
        let consumers = stream.consumers.iter().filter(|consumer| {
            !pairs
                .iter()
                .any(|pair| pair.baseline.holdings().is_restored(consumer))
        });
        let mut absences = Vec::new();
        for consumer in consumers {
            for pair in pairs
                .iter()
                .filter(|pair| pair.owes_consumer(&consumer.name))
            {
                let Some(info) = continued else { break };
                if let Some(loss) = pair.find_lost_position(consumer, info, sighting).await {
                    absences.push(pair.position_gone(consumer, info, loss));
                    break;
                }
            }
        }
        absences.extend(self.find_lost_consumers(pairs, stream).await);
        absences
    }

    async fn find_lost_position(
        self,
        consumer: &ConsumerInfo,
        stream: &StreamInfo,
        sighting: &Sighting,
    ) -> Option<PositionLoss> {
        let holdings = self.baseline.holdings();
        let recorded = self
            .recorded_loss()
            .filter(|loss| loss.names_consumer(&consumer.name));
        let mut site = ConsumerSite::of(stream);
        // The restore of a stream can date its consumers anew, and brings their counts back.
        let is_suspect = recorded.is_some() || holdings.find_later_creation(consumer).is_some();
        if !is_suspect || is_recreated(&self.baseline.sighting(), sighting) {
            return holdings.find_lost_position(consumer, site);
        }
        let accidents = recorded.into_iter().flat_map(|loss| &loss.accidents);
        let damages: Vec<_> = accidents.map(|accident| accident.damage.clone()).collect();
        if recorded.is_some() {
            site = ConsumerSite::of_incident(stream, &damages);
        } else {
            site.true_times = self.reader.true_creation_times(stream).await;
        }
        holdings.find_lost_position(consumer, site)
    }

    fn position_gone(
        self,
        consumer: &ConsumerInfo,
        info: &StreamInfo,
        loss: PositionLoss,
    ) -> Absence {
        let floor = loss.ack_floor;
        let is_over = loss.kind == LostPosition::HasRepeated;
        let remedy = if is_over {
            String::from(
                "it has delivered those messages again, so check for work that was done twice",
            )
        } else if info.settings().is_queue() {
            String::from(
                "do not delete it, because a queue can drop its jobs with it; compare the jobs with those of the backup",
            )
        } else {
            format!(
                "`lifeboat restore consumer` with --if-exists replace --sequence {} moves it back",
                floor.saturating_add(1)
            )
        };
        let what = format!(
            "consumer {} had acknowledged up to sequence {floor}, has started again, and is at {} now; {remedy}",
            consumer.name, consumer.delivered.stream
        );
        let absence = Absence {
            consumer: Some(consumer.name.clone()),
            ack_floor: (!is_over).then_some(floor),
            detail: format!("{what}, or {}", self.acceptance_of_consumer(&consumer.name)),
            ..self.absence(AbsenceKind::PositionGone, &what)
        };
        self.with_accident(absence, loss.damage, None)
    }

    fn consumer_gone(self, consumer: String) -> Absence {
        let what = "the stream lacks this consumer";
        let detail = format!(
            "{what}; `lifeboat restore consumer` gets it from the backup of {} at {}, or {}",
            self.backup.taken_at_second(),
            self.backup.path.display(),
            self.acceptance_of_consumer(&consumer)
        );
        let absence = Absence {
            consumer: Some(consumer.clone()),
            detail,
            ..self.absence(AbsenceKind::ConsumerGone, what)
        };
        self.with_accident(absence, Damage::ConsumerDeleted { consumer }, None)
    }

    fn acceptance_of_consumer(self, consumer: &str) -> String {
        acceptance_of(&format!("{}/{consumer}", self.reader.label(self.name)))
    }

    async fn find_lost_consumers(self, pairs: &[Self], stream: RunningStream<'_>) -> Vec<Absence> {
        let find_among = |names: &[String]| {
            let absences = pairs.iter().flat_map(|pair| {
                let lacking = pair.baseline.lacking_consumers(self.name, names.iter());
                lacking
                    .into_iter()
                    .filter(|consumer| pair.owes_consumer(consumer))
                    .map(|consumer| pair.consumer_gone(consumer))
            });
            absences.collect::<Vec<_>>()
        };
        let mut listed = stream.unresponsive_consumers.to_vec();
        listed.extend(
            stream
                .consumers
                .iter()
                .map(|consumer| consumer.name.clone()),
        );
        let absences = find_among(&listed);
        if let Reader::Account { login, .. } = self.reader
            && !absences.is_empty()
        {
            // The audit reports a list without a response elsewhere.
            let names = login.consumer_names(self.name).await;
            return names.map(|names| find_among(&names)).unwrap_or_default();
        }
        absences
    }
}

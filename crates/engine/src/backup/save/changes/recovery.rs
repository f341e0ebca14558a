//! Finds out whether a stream has been recovered since a loss.

use super::baseline::Baseline;
use super::positions::ConsumerSite;
use crate::continuity::{ask_about_history, is_same_consumer, sight_stream};
use lifeboat_client::internal::{Connection, ConsumerInfo};
use lifeboat_model::internal::accident::Damage;
use lifeboat_model::internal::continuity::{LostPosition, Relation, is_recreated};

/// What a stream is known to have again of an earlier backup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Regained {
    /// It has that history, and lacks no message of it that ordinary work would have kept.
    pub messages: bool,
    /// It has each of the lost consumers, and no consumer has started again.
    pub consumers: bool,
    /// Nothing shows another history, or a lost message. Unlike `messages`, it is also set if ordinary work has removed them all.
    pub continues: bool,
}

impl Baseline {
    /// Whether it has one of these consumers.
    pub fn has_any_consumer(&self, names: &[String]) -> bool {
        !self.holdings.split_consumers(names.iter()).0.is_empty()
    }

    /// Compares the running stream with this backup. Without a response, nothing counts as regained.
    pub async fn find_regained(
        &self,
        connection: &Connection,
        stream: &str,
        damages: &[Damage],
    ) -> Regained {
        let regained = Box::pin(self.ask_server(connection, stream, damages)).await;
        regained.unwrap_or_default()
    }

    async fn ask_server(
        &self,
        connection: &Connection,
        stream: &str,
        damages: &[Damage],
    ) -> Option<Regained> {
        let info = connection.leader_info(stream).await.ok()?;
        let consumers = connection.list_consumers(stream).await.ok()?;
        let saved = self.sighting();
        let verdict =
            ask_about_history(connection, &info, &consumers, &saved, self.last_values()).await?;

        let has_messages = verdict.shares_message || self.live.is_empty();
        let names = consumers.infos.iter().map(|consumer| &consumer.name);
        // The user can have accepted the loss of other consumers.
        let is_lost = |name: &String| {
            damages
                .iter()
                .filter_map(Damage::lost_consumer)
                .any(|lost| is_same_consumer(lost, name))
        };
        // The restore of a stream can date its consumers anew, and brings their counts back.
        let site = if is_recreated(&saved, &sight_stream(&info, 0)) {
            ConsumerSite::of(&info)
        } else {
            ConsumerSite::of_incident(&info, damages)
        };
        let has_started_again = |consumer: &ConsumerInfo| {
            let loss = self.holdings.find_lost_position(consumer, site);
            loss.is_some_and(|loss| {
                loss.kind != LostPosition::HasRepeated || is_lost(&consumer.name)
            })
        };
        Some(Regained {
            continues: !matches!(verdict.relation, Relation::Parted(_)) && verdict.ledger.lost == 0,
            messages: has_messages
                && verdict.relation == Relation::Continues
                && verdict.ledger.lost == 0,
            consumers: !self.lacking_consumers(stream, names).iter().any(is_lost)
                && !consumers.infos.iter().any(has_started_again),
        })
    }
}

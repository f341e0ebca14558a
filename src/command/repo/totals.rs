//! Sums up the points of the accounts that make up a point of their system.

use std::collections::BTreeMap;

use lifeboat_repository::internal::{
    Catalog, Point, Repository, RepositoryError, SystemPoint, SystemRepository,
};

use lifeboat_engine::internal::backup::for_each_account;
use lifeboat_model::internal::finding::Findings;

#[derive(Default)]
pub(super) struct Totals {
    pub(super) messages: u64,
    pub(super) added_messages: u64,
    pub(super) added_bytes: u64,
    /// What the points lack from which a prune has removed streams.
    pub(super) missing: Findings,
}

/// The points that were read, by the id of their account.
#[derive(Default)]
pub(super) struct AccountPoints {
    last: BTreeMap<String, (Catalog, Point)>,
    with_requests: BTreeMap<String, Vec<Point>>,
}

impl AccountPoints {
    /// Returns the points of an account that list requests.
    pub(super) fn with_requests(&self, id: &str) -> &[Point] {
        self.with_requests.get(id).map_or(&[], Vec::as_slice)
    }

    /// The points of the system have to come in their order. An account whose point is damaged counts as empty.
    pub(super) async fn sum_up(
        &mut self,
        system: &SystemRepository,
        point: &SystemPoint,
    ) -> Result<Totals, RepositoryError> {
        let reads = system.accounts(point).into_iter().map(|(id, _, location)| {
            let (known, number) = (self.last.get(id).cloned(), point.points[id]);
            async move {
                let catalog = match known {
                    Some((catalog, last)) if last.number == number => {
                        return Ok((id, catalog, last, false));
                    }
                    Some((catalog, _)) => catalog,
                    None => Repository::open(&location).await?.catalog().await?,
                };
                let point = catalog.point(number).await?;
                Ok((id, catalog, point, true))
            }
        });

        let mut totals = Totals::default();
        for read in for_each_account(Vec::from_iter(reads)).await {
            let (id, catalog, point, is_new) = match read {
                Err(RepositoryError::Damaged { .. } | RepositoryError::InvalidInput(_)) => continue,
                read => read?,
            };
            totals.messages += point.messages;
            if point.has_dropped_streams() {
                totals.missing.extend(point.missing.clone().in_account(id));
            }
            if is_new {
                totals.added_messages += point.added_messages;
                totals.added_bytes += point.added_bytes;
                if point.has_requests() {
                    self.with_requests
                        .entry(id.to_owned())
                        .or_default()
                        .push(point.clone());
                }
            }
            self.last.insert(id.to_owned(), (catalog, point));
        }
        Ok(totals)
    }
}

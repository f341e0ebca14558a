//! Which points a repository lists, which incidents are open, and which point a moment selects.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::closure::{AcceptedLoss, Recovery};
use crate::document::{self, POINTS, PRUNES};
use crate::error::{RepositoryError, Result, unless_damaged};
use crate::hold::{Hold, keep_largest};
use crate::incident::Incident;
use crate::point::{Point, time_text};
use crate::repository::Repository;
use crate::store::Store;
use lifeboat_engine::internal::losses::Confirmation;
use lifeboat_model::internal::{NameFilter, Sequences};

/// The number of points that are tried until one is undamaged.
pub(crate) const MAX_DAMAGED: usize = 64;

/// What a prune has decided. It is written before anything is deleted.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Pruned {
    pub(crate) number: u64,
    /// Earlier points are no longer listed, except for those that are `kept`.
    pub(crate) first: u64,
    /// The points before incidents, and the held points.
    pub(crate) kept: BTreeSet<u64>,
    /// The newest point at that time.
    pub(crate) newest: u64,
    /// The open incidents up to that point.
    pub(crate) incidents: Vec<Incident>,
    /// The holds up to that point.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) holds: Vec<Hold>,
    /// The accepted losses that the next point records, and the accepted positions of consumers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) accepted: Vec<AcceptedLoss>,
    /// The last point whose version of a stream is removed.
    #[serde(default)]
    pub(crate) dropped: BTreeMap<String, u64>,
}

impl Pruned {
    async fn read(store: &Store) -> Result<Self> {
        let Some(name) = PRUNES
            .list(store)
            .await?
            .max()
            .map(|number| PRUNES.name(number))
        else {
            return Ok(Self::default());
        };
        let pruned = document::read(store, &name).await?;
        pruned.ok_or_else(|| RepositoryError::missing(&name))
    }

    /// Reads the decisions of later prunes.
    pub(crate) async fn update(&mut self, store: &Store) -> Result<()> {
        while let Some(next) = document::read(store, &PRUNES.name(self.number + 1)).await? {
            *self = Self {
                number: self.number + 1,
                ..next
            };
        }
        Ok(())
    }

    /// Reads a point without the versions that were dropped.
    pub(crate) async fn read_point(&self, store: &Store, number: u64) -> Result<Point> {
        let mut point = Point::read(store, number).await?;
        for (stream, last) in &self.dropped {
            if point.streams.get(stream).is_some_and(|own| own <= last) {
                point.drop_stream(stream);
            }
        }
        Ok(point)
    }

    /// Returns the incidents of a point that this prune has not seen.
    pub(crate) fn later_incidents(&self, point: &Point) -> Vec<Incident> {
        let incidents = point.incidents.iter();
        incidents
            .filter(|incident| incident.point > self.newest)
            .cloned()
            .collect()
    }

    /// Returns the holds of a point that this prune has not seen.
    pub(crate) fn later_holds(&self, point: &Point) -> Vec<Hold> {
        point
            .holds
            .iter()
            .filter(|hold| hold.point_before >= self.newest)
            .cloned()
            .collect()
    }

    pub(crate) fn open_holds(&self, newest: &Point) -> Vec<Hold> {
        [self.holds.clone(), self.later_holds(newest)].concat()
    }

    pub(crate) fn open_incidents(&self, newest: &Point) -> Vec<Incident> {
        let all = self
            .incidents
            .iter()
            .cloned()
            .chain(self.later_incidents(newest));
        let is_recovered = |incident: &Incident| {
            newest
                .recoveries
                .iter()
                .any(|recovery| recovery.closes(incident))
        };
        let unaccepted = |incident| {
            self.accepted
                .iter()
                .try_fold(incident, |rest, accepted| accepted.rest_of(rest))
        };
        all.filter(|incident| !is_recovered(incident))
            .filter_map(unaccepted)
            .collect()
    }

    /// Returns the recoveries of a point that this prune has not seen.
    pub(crate) fn later_recoveries(&self, point: &Point) -> Vec<Recovery> {
        let recoveries = point.recoveries.iter();
        recoveries
            .filter(|recovery| recovery.point > self.newest)
            .cloned()
            .collect()
    }

    /// Returns the numbers of the listed points up to the newest one.
    pub(crate) fn listed(&self, newest: u64) -> Sequences {
        let mut numbers: Sequences = self.kept.iter().collect();
        if self.first.max(1) <= newest {
            numbers.insert_range(self.first.max(1)..=newest);
        }
        numbers
    }
}

/// Selects a point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// The newest point, also after an incident.
    Latest,
    /// The point with this number.
    Point(u64),
    /// The point that is listed with exactly this time, or else the last one that has ended by then.
    Time(OffsetDateTime),
    /// The newest point, but each stream with an open incident as it was before that.
    LastGood,
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => f.write_str("latest"),
            Self::LastGood => f.write_str("last-good"),
            Self::Point(number) => write!(f, "{number}"),
            Self::Time(time) => f.write_str(&time_text(*time)),
        }
    }
}

/// The points that a repository had when it was listed.
#[derive(Debug, Clone)]
pub struct Catalog {
    pub(crate) store: Store,
    pub(crate) pruned: Pruned,
    /// The documents of points, including those that only later ones refer to.
    pub(crate) stored: Sequences,
    listed: Sequences,
}

impl Repository {
    /// Lists the points.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn catalog(&self) -> Result<Catalog> {
        let stored = POINTS.list(&self.store).await?;
        // Read last, because a prune may have deleted points meanwhile.
        let pruned = Pruned::read(&self.store).await?;
        Ok(Catalog {
            store: self.store.clone(),
            listed: pruned.listed(stored.max().unwrap_or(0).max(pruned.newest)),
            pruned,
            stored,
        })
    }
}

impl Catalog {
    /// Returns the numbers of the points.
    pub fn numbers(&self) -> &Sequences {
        &self.listed
    }

    /// Reads a point.
    ///
    /// # Errors
    /// If it is not listed, or is missing or damaged.
    pub async fn point(&self, number: u64) -> Result<Point> {
        if !self.listed.contains(number) {
            return Err(self.no_point(&format!("point {number}")));
        }
        self.pruned.read_point(&self.store, number).await
    }

    pub(crate) fn no_point(&self, what: &str) -> RepositoryError {
        let location = self.store.location();
        RepositoryError::InvalidInput(match self.listed.is_empty() {
            true => format!("{location} has no point yet"),
            false => format!("{location} has no {what}; `lifeboat repo list` shows its points"),
        })
    }

    /// Returns the newest undamaged point among some.
    async fn newest_among(&self, numbers: &Sequences) -> Result<Option<Point>> {
        let mut damage = None;
        for number in numbers.iter().rev().take(MAX_DAMAGED) {
            match unless_damaged(self.point(number).await)? {
                Ok(point) => return Ok(Some(point)),
                Err(error) => damage = damage.or(Some(error)),
            }
        }
        damage.map_or(Ok(None), Err)
    }

    pub(crate) async fn newest_undamaged(&self) -> Result<Option<Point>> {
        self.newest_among(&self.listed).await
    }

    /// Returns the losses that users have accepted, and that the points do not show yet.
    pub fn confirmations(&self) -> impl Iterator<Item = &Confirmation> {
        self.pruned.accepted.iter().map(|accepted| &accepted.loss)
    }

    /// Returns the largest holds up to the newest point.
    pub fn largest_holds(&self, newest: &Point) -> Vec<Hold> {
        let mut holds = self.pruned.open_holds(newest);
        keep_largest(&mut holds);
        holds
    }

    /// Whether one of these streams has an open incident or a [`Hold`], which a prune can forget.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn can_forget(&self, names: &NameFilter) -> Result<bool> {
        let Some(newest) = self.newest_undamaged().await? else {
            return Ok(false);
        };
        let incidents = self.pruned.open_incidents(&newest);
        let holds = self.pruned.open_holds(&newest);
        Ok(incidents
            .iter()
            .any(|incident| names.matches(&incident.stream))
            || holds.iter().any(|hold| names.matches(&hold.stream)))
    }

    /// Returns the incidents that are open, oldest first.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn incidents(&self) -> Result<Vec<Incident>> {
        let newest = self.newest_undamaged().await?;
        Ok(newest.map_or_else(Vec::new, |newest| self.pruned.open_incidents(&newest)))
    }
}

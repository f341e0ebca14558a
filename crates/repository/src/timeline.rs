//! Finds points by their times, also if the clock of a writer has jumped.
//!
//! Between two steps back of the clock, the times of points ascend. Each point lists the earlier steps. So a search stays
//! logarithmic.

use time::OffsetDateTime;

use crate::catalog::{Catalog, MAX_DAMAGED};
use crate::error::{RepositoryError, Result, unless_damaged};
use crate::point::{Point, time_text};
use lifeboat_model::internal::Sequences;

/// Where a time is among points whose times ascend.
struct Place {
    numbers: Sequences,
    /// The last undamaged point that has ended by then.
    last: Option<Point>,
    /// The first undamaged point that has ended later.
    next: Option<Point>,
    /// The damage of a point that may have ended in between.
    damage: Option<RepositoryError>,
}

impl Catalog {
    /// Returns the place of a time between all steps of the clock, oldest first.
    async fn places(&self, time: OffsetDateTime) -> Result<Vec<Place>> {
        let newest = self.newest_undamaged().await?;
        let steps = newest.map_or_else(Vec::new, |point| point.clock_steps);
        let (mut rest, mut places) = (self.numbers().clone(), Vec::new());
        for step in steps.iter().map(|step| step.point).chain([u64::MAX]) {
            let mut numbers = rest.clone();
            numbers.remove_range(step..);
            rest -= &numbers;
            if !numbers.is_empty() {
                places.push(self.search(numbers, time).await?);
            }
        }
        Ok(places)
    }

    async fn search(&self, numbers: Sequences, time: OffsetDateTime) -> Result<Place> {
        let (mut open, mut last, mut damaged) = (numbers.clone(), None::<Point>, Vec::new());
        let mut next = None::<Point>;
        while let Some(number) = open.select(open.len() / 2) {
            match unless_damaged(self.point(number).await)? {
                Ok(point) if point.ended_at <= time => {
                    open.remove_range(..=number);
                    last = Some(point);
                }
                Ok(point) => {
                    open.remove_range(number..);
                    next = Some(point);
                }
                Err(error) if damaged.len() == MAX_DAMAGED => return Err(error),
                Err(error) => {
                    open.remove(number);
                    damaged.push((number, error));
                }
            }
        }
        let too_late = next.as_ref().map_or(u64::MAX, |point| point.number);
        let between = last.as_ref().map_or(0, |point| point.number)..too_late;
        let damage = (damaged.into_iter()).find(|(number, _)| between.contains(number));
        Ok(Place {
            numbers,
            last,
            next,
            damage: damage.map(|(_, error)| error),
        })
    }

    /// Returns the last point that has ended by a time like all before it, or 0.
    pub(crate) async fn first_needed_since(&self, time: OffsetDateTime) -> Result<u64> {
        let mut first = 0;
        for place in self.places(time).await? {
            first = place.last.map_or(first, |point| point.number);
            if place.next.is_some() || place.damage.is_some() {
                break;
            }
        }
        Ok(first)
    }

    /// Returns the point with exactly this time, or else the last one that has ended by then. Fails if another one may have been
    /// that point.
    pub(crate) async fn last_until(&self, time: OffsetDateTime) -> Result<Point> {
        let mut places = self.places(time).await?;
        let mut following = places.iter().filter_map(|place| place.next.as_ref());
        if let Some(point) = following.find(|point| point.time() == time) {
            return Ok(point.clone());
        }
        if let Some(damage) = places.iter_mut().find_map(|place| place.damage.take()) {
            return Err(damage);
        }
        let places = places.into_iter();
        let found =
            places.filter_map(|place| Some((place.last?, place.next.is_some(), place.numbers)));
        let (mut found, moment) = (found.collect::<Vec<_>>(), time_text(time));
        let Some((point, _, numbers)) = found.pop() else {
            return Err(self.no_point(&format!("point before {moment}")));
        };
        for (other, has_later, _) in found {
            let began = self.point(numbers.min().unwrap_or(0)).await?.ended_at;
            if other.ended_at > point.ended_at || (has_later && other.ended_at >= began) {
                return Err(RepositoryError::Refused(format!(
                    "the clock of the backup has gone back, so {moment} can be point {} or point {}; choose one with \
                     --at NUMBER",
                    other.number, point.number
                )));
            }
        }
        if (point.clock_steps.iter()).any(|step| point.ended_at < step.from && step.from <= time) {
            return Err(RepositoryError::Refused(format!(
                "the clock of the backup has gone back, so point {} may be from after {moment}; choose one with --at NUMBER",
                point.number
            )));
        }
        let next = point.number + 1;
        if point.ended_at < time && next < self.pruned.first && !self.numbers().contains(next) {
            return Err(RepositoryError::Refused(format!(
                "the points around {moment} were pruned; the last earlier one is from {}: choose it with --at {}",
                time_text(point.ended_at),
                point.number
            )));
        }
        Ok(point)
    }
}

//! Reads every object that a listed point needs, and compares it with its digest. That needs no private key.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use crate::chain::find_chain;
use crate::error::{RepositoryError, Result, unless_damaged};
use crate::part::{self, PartId};
use crate::point::{Point, Version, marks_text};
use crate::repository::Repository;
use crate::store::{PARALLEL, Store};
use lifeboat_model::internal::Sequences;

/// The result of verifying a repository.
#[derive(Debug, Clone, Default)]
pub struct VerifyReport {
    /// The number of listed points.
    pub points: u64,
    /// The number of intact parts.
    pub parts: u64,
    /// Their size in bytes.
    pub bytes: u64,
    /// The objects that are missing or damaged, by name.
    pub damage: BTreeMap<String, Damage>,
    /// The points that lack something that the account had.
    pub incomplete: Sequences,
    /// Whether the newest point is one of them.
    pub is_newest_incomplete: bool,
}

/// A missing or damaged object.
#[derive(Debug, Clone, Default)]
pub struct Damage {
    /// What is wrong, such as `is missing`.
    pub reason: String,
    /// The points that need it.
    pub points: Sequences,
    /// The streams that can't be restored from these points. Empty if that applies to all.
    pub streams: BTreeSet<String>,
}

/// The name of an object, and what is wrong with it.
type Defect = (String, String);

/// What is known about the parts of one stream.
#[derive(Default)]
struct Checked {
    /// The points whose parts were read.
    points: Sequences,
    marks: BTreeMap<u64, u64>,
    /// The earlier parts of the last version, and their combined marks.
    earlier: (Sequences, u64),
    defects: BTreeMap<u64, Defect>,
    /// The version that the previous point had, and its defects.
    current: (u64, Vec<Defect>),
    parts: u64,
    bytes: u64,
}

impl Repository {
    /// Verifies all listed points.
    ///
    /// # Errors
    /// If the store can't be read. Damage is part of the report.
    pub async fn verify(&self) -> Result<VerifyReport> {
        let (catalog, store) = (&self.catalog().await?, &self.store);
        let numbers = catalog.numbers().clone();
        let (mut report, mut streams) =
            (VerifyReport::default(), BTreeMap::<String, Checked>::new());
        let points = stream::iter(numbers.clone())
            .map(|number| async move { (number, catalog.point(number).await) });
        let mut points = points.buffered(PARALLEL);
        while let Some((number, point)) = points.next().await {
            let point = match unless_damaged(point)? {
                Ok(point) => point,
                Err(error) => {
                    report.add(defect_of(error), number).streams.clear();
                    continue;
                }
            };
            if !point.missing.is_empty() {
                report.incomplete.insert(number);
            }
            for stream in point.streams() {
                streams.entry(stream.to_owned()).or_default();
            }
            let known = streams
                .iter_mut()
                .filter(|(stream, _)| point.streams.contains_key(*stream));
            let checks: Vec<_> = known
                .map(|(stream, checked)| checked.advance(store, &point, stream))
                .collect();
            let mut checks = stream::iter(checks).buffer_unordered(PARALLEL);
            while let Some((stream, defects)) = checks.try_next().await? {
                for defect in defects {
                    let is_point = defect.0.starts_with("points/");
                    let damage = report.add(defect, number);
                    damage
                        .streams
                        .extend((!is_point).then(|| stream.to_owned()));
                }
            }
        }
        // A prune may have deleted objects meanwhile.
        let listed = numbers & self.catalog().await?.numbers();
        report
            .damage
            .values_mut()
            .for_each(|damage| damage.points &= &listed);
        report.damage.retain(|_, damage| !damage.points.is_empty());
        report.is_newest_incomplete = listed
            .max()
            .is_some_and(|newest| report.incomplete.contains(newest));
        report.points = listed.len();
        report.parts = streams.values().map(|checked| checked.parts).sum();
        report.bytes = streams.values().map(|checked| checked.bytes).sum();
        Ok(report)
    }
}

impl VerifyReport {
    pub(crate) fn clear_points(&mut self) {
        self.incomplete.clear();
        for damage in self.damage.values_mut() {
            damage.points.clear();
        }
    }

    /// Says of point `to` what the `original` report says of point `from`.
    pub(crate) fn copy_point(&mut self, original: &Self, from: u64, to: u64) {
        if original.incomplete.contains(from) {
            self.incomplete.insert(to);
        }
        for (damage, original) in self.damage.values_mut().zip(original.damage.values()) {
            if original.points.contains(from) {
                damage.points.insert(to);
            }
        }
    }

    fn add(&mut self, (object, reason): Defect, point: u64) -> &mut Damage {
        let damage = self.damage.entry(object).or_default();
        damage.reason = reason;
        damage.points.insert(point);
        damage
    }
}

fn defect_of(error: RepositoryError) -> Defect {
    if let RepositoryError::Damaged { object, reason } = error {
        return (object, reason);
    }
    (String::new(), error.to_string())
}

impl Checked {
    /// Returns the defects of a stream at the next point.
    async fn advance<'a>(
        &mut self,
        store: &Store,
        point: &Point,
        stream: &'a str,
    ) -> Result<(&'a str, Vec<Defect>)> {
        let number = point.streams.get(stream).copied().unwrap_or(0);
        if self.current.0 != number {
            let defects = match unless_damaged(point.version(store, stream).await)? {
                Ok(version) => self.check(store, stream, &version).await?,
                Err(error) => vec![defect_of(error)],
            };
            self.current = (number, defects);
        }
        Ok((stream, self.current.1.clone()))
    }

    async fn check(
        &mut self,
        store: &Store,
        stream: &str,
        version: &Version,
    ) -> Result<Vec<Defect>> {
        let (number, unread) = (version.head(), &version.earlier - &self.points);
        // A restore needs the document of an earlier point only if the names of the parts are ambiguous.
        let mut names = BTreeMap::from([(number, version.part.clone())]);
        if !unread.is_empty()
            && let Ok(chain) = unless_damaged(find_chain(store, stream, version).await)?
        {
            names.extend(chain.into_iter().map(|part| (part.id.point, part.name)));
        }
        let names = &names;
        let reads = stream::iter(unread.into_iter().chain([number])).map(|point| async move {
            let read = async {
                let name = match names.get(&point) {
                    Some(name) => name.clone(),
                    None => version.part_name(store, stream, point).await?,
                };
                let mark = PartId::parse(&name).map_or(0, |id| id.mark);
                Ok((part::verify(store, &name).await?, mark))
            };
            Ok::<_, RepositoryError>((point, unless_damaged(read.await)?))
        });
        let mut reads = reads.buffer_unordered(2);
        while let Some((point, read)) = reads.try_next().await? {
            self.points.insert(point);
            match read {
                Ok((bytes, mark)) => {
                    (self.parts, self.bytes) = (self.parts + 1, self.bytes + bytes);
                    self.marks.insert(point, mark);
                }
                Err(error) => drop(self.defects.insert(point, defect_of(error))),
            }
        }
        let defects = self
            .defects
            .iter()
            .filter(|(point, _)| **point == number || version.earlier.contains(**point));
        let mut defects: Vec<_> = defects.map(|(_, defect)| defect.clone()).collect();
        let changed = (&version.earlier ^ &self.earlier.0)
            .into_iter()
            .filter_map(|point| self.marks.get(&point));
        self.earlier = (
            version.earlier.clone(),
            changed.fold(self.earlier.1, |all, mark| all ^ mark),
        );
        // Intact parts can still be others than those that the version continues.
        if defects.is_empty() && marks_text([self.earlier.1].into_iter()) != version.earlier_marks {
            defects.extend(
                unless_damaged(find_chain(store, stream, version).await)?
                    .err()
                    .map(defect_of),
            );
        }
        Ok(defects)
    }
}

//! Chooses the point for a restore.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;

use crate::catalog::{Catalog, Moment};
use crate::chain::{describe_stream, describe_streams};
use crate::error::{RepositoryError, Result, unless_damaged};
use crate::incident::{Incident, IncidentKind};
use crate::keys::Identities;
use crate::point::Point;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::finding::{Finding, Findings, topics};
use lifeboat_model::internal::{NameFilter, count};

/// What a point is chosen for. That decides what happens after an incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// The point replaces data, so the user has to choose it.
    Restore,
    /// The point only adds to a running stream, so [`Moment::LastGood`] is the default.
    Repair,
    /// The same, for a caller that has chosen the point for an incident, and tells the user about that itself.
    Recovery,
    /// The point is copied, often on a schedule. After a small loss, the newest one is still of use.
    Export,
    /// The point is only looked at, so nothing is refused.
    Inspection,
}

impl Purpose {
    /// Returns the moment to use, given the open incidents of the selected streams. `account` is the location of the repository, if
    /// that is a part of the repository of a system.
    pub(crate) fn resolve(
        self,
        moment: Option<Moment>,
        incidents: &[Incident],
        account: Option<&str>,
    ) -> Result<Moment> {
        let has_severe = incidents.iter().any(Incident::is_severe);
        let moment = match (moment, self) {
            (Some(moment), _) => moment,
            (None, _) if incidents.is_empty() => Moment::Latest,
            (None, Self::Export | Self::Inspection) if !has_severe => Moment::Latest,
            (None, Self::Repair | Self::Recovery | Self::Inspection) => Moment::LastGood,
            (None, Self::Restore | Self::Export) => return Err(refuse_newest(incidents, account)),
        };
        if moment == Moment::LastGood && self != Self::Inspection {
            let repeated = incidents
                .iter()
                .filter(|incident| !is_alone(incident, incidents));
            let repeated: Vec<Incident> = repeated.cloned().collect();
            if !repeated.is_empty() {
                return Err(refuse_last_good(&repeated, account));
            }
        }
        Ok(moment)
    }
}

/// A point that was chosen.
#[derive(Debug, Clone)]
pub struct Choice {
    /// The point.
    pub point: Point,
    /// The moment that has selected it.
    pub moment: Moment,
    /// The open incidents of the selected streams, up to the point.
    pub incidents: Vec<Incident>,
    /// The losses that the point still has, unless the user has chosen it.
    pub findings: Findings,
}

impl Catalog {
    /// Returns the point for a restore of these streams. Without a moment it is the newest one, unless one of them has an open
    /// incident.
    ///
    /// # Errors
    /// [`RepositoryError::Refused`] after an incident, and for [`Moment::LastGood`] if a stream has several. Other errors if there
    /// is no such point, or it is damaged.
    pub async fn choose(&self, moment: Option<Moment>, names: &NameFilter) -> Result<Point> {
        Ok(self
            .choose_for(Purpose::Restore, moment, names)
            .await?
            .point)
    }

    /// Chooses the point for a purpose, which decides what an open incident means.
    ///
    /// # Errors
    /// Those of [`Self::choose`].
    pub fn choose_for<'a>(
        &'a self,
        purpose: Purpose,
        requested: Option<Moment>,
        names: &'a NameFilter,
    ) -> BoxFuture<'a, Result<Choice>> {
        Box::pin(async move {
            let mut point = match requested {
                Some(Moment::Point(number)) => self.point(number).await?,
                Some(Moment::Time(time)) => self.last_until(time).await?,
                None | Some(Moment::Latest | Moment::LastGood) => {
                    self.point(self.numbers().max().unwrap_or(0)).await?
                }
            };
            let mut incidents = self.pruned.open_incidents(&point);
            incidents.retain(|incident| {
                incident.point <= point.number && names.matches(&incident.stream)
            });
            let moment = purpose.resolve(requested, &incidents, None)?;
            if moment == Moment::LastGood {
                self.undo(&mut point, &incidents).await?;
            }
            Ok(Choice {
                findings: find_open_losses(purpose, requested, &incidents, None),
                point,
                moment,
                incidents,
            })
        })
    }

    /// Returns the incidents that [`Moment::LastGood`] undoes: those that are the only ones of their streams.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn incidents_to_undo(&self, names: &NameFilter) -> Result<Vec<Incident>> {
        let incidents = self.incidents().await?;
        let selected = incidents
            .iter()
            .filter(|incident| names.matches(&incident.stream));
        let alone = selected.filter(|incident| is_alone(incident, &incidents));
        Ok(alone.cloned().collect())
    }

    /// Describes the streams for which a choice has gone back past messages that the running stream has lost too.
    ///
    /// Suppose that ORDERS was purged on Monday, the incident is still open, and its disk is wiped on Friday. Only the newest point
    /// then has the orders of the week.
    ///
    /// # Errors
    /// If the store can't be read.
    pub fn find_later_messages<'a>(
        &'a self,
        choice: &'a Choice,
        connection: &'a Connection,
    ) -> BoxFuture<'a, Result<Findings>> {
        Box::pin(async move {
            let mut findings = Findings::default();
            if choice.moment != Moment::LastGood || choice.incidents.is_empty() {
                return Ok(findings);
            }
            let newest = self.point(choice.point.number).await?;
            for incident in &choice.incidents {
                let stream = &incident.stream;
                let Ok(Some(later)) =
                    unless_damaged(describe_stream(&self.store, &newest, stream).await)?
                else {
                    continue;
                };
                let Ok(Some(chosen)) =
                    unless_damaged(describe_stream(&self.store, &choice.point, stream).await)?
                else {
                    continue;
                };
                let added = match incident.kind {
                    IncidentKind::Deleted | IncidentKind::Replaced => later.messages,
                    IncidentKind::Emptied | IncidentKind::Reduced => {
                        later.content.live().difference_len(chosen.content.live())
                    }
                };
                if added > 0
                    && !later
                        .content
                        .find_regained(connection, stream, &[])
                        .await
                        .continues
                {
                    let text = format!(
                        "the newest point has {} of stream {stream} from after the incident, and the running stream is not known to \
                         have them; add them with --at latest --if-exists replace --keep-newer",
                        count(added, "message")
                    );
                    findings.push(Finding::new(topics::LATER_MESSAGES, text).of_stream(stream));
                }
            }
            Ok(findings)
        })
    }

    /// Gives each stream its state before its first severe incident, or else before its first one.
    async fn undo(&self, point: &mut Point, incidents: &[Incident]) -> Result<()> {
        let mut firsts: Vec<&Incident> = incidents.iter().collect();
        firsts.sort_by_key(|&incident| (&incident.stream, !incident.is_severe(), incident.point));
        firsts.dedup_by_key(|incident| incident.stream.clone());
        let mut undone = Vec::new();
        for incident in firsts {
            point.take_stream_of(&self.point(incident.point_before).await?, &incident.stream)?;
            undone.push((incident.stream.clone(), incident.point_before));
        }
        if !undone.is_empty() {
            self.take_back_mirrors(point, undone).await?;
        }
        Ok(())
    }

    /// Gives each mirror that is ahead of an undone stream its state at the same point. It would skip new messages, and servers
    /// before 2.15 damage it.
    async fn take_back_mirrors(
        &self,
        point: &mut Point,
        mut undone: Vec<(String, u64)>,
    ) -> Result<()> {
        let streams = describe_streams(&self.store, point).await?.into_iter();
        let streams = streams.filter_map(|(name, one)| Some((name, one.ok()?)));
        let mut streams: BTreeMap<_, _> = streams.collect();
        while let Some((upstream, number)) = undone.pop() {
            let end = streams
                .get(&upstream)
                .map_or(u64::MAX, |one| one.last_sequence);
            for (name, mirror) in &mut streams {
                if mirror.content.mirror_of() != Some(&upstream) || mirror.last_sequence <= end {
                    continue;
                }
                let earlier = self.point(number).await?;
                let before = describe_stream(&self.store, &earlier, name).await?;
                if let Some(before) = before.filter(|one| one.last_sequence < mirror.last_sequence)
                {
                    point.take_stream_of(&earlier, name)?;
                    *mirror = before;
                    undone.push((name.clone(), number));
                }
            }
        }
        Ok(())
    }
}

/// Whether one point has everything that the stream of an incident has lost.
fn is_alone(incident: &Incident, open: &[Incident]) -> bool {
    let is_other =
        |other: &Incident| other.stream == incident.stream && other.point != incident.point;
    !incident.covers_later_losses && !open.iter().any(is_other)
}

/// Describes the incidents that an export goes on after, although the user has chosen no point.
pub(crate) fn find_open_losses(
    purpose: Purpose,
    requested: Option<Moment>,
    incidents: &[Incident],
    account: Option<&str>,
) -> Findings {
    if purpose != Purpose::Export || requested.is_some() {
        return Findings::default();
    }
    let describe = |incident: &Incident| {
        Finding::new(
            topics::POINT_AFTER_LOSS,
            incident.describe(account, &Identities::default()),
        )
        .of_stream(&incident.stream)
    };
    incidents.iter().map(describe).collect()
}

fn refuse_newest(incidents: &[Incident], account: Option<&str>) -> RepositoryError {
    let moment = if account.is_some() { "TIME" } else { "NUMBER" };
    let last_good = if incidents
        .iter()
        .all(|incident| is_alone(incident, incidents))
    {
        "use --at last-good for the state before each incident, or "
    } else {
        ""
    };
    RepositoryError::Refused(format!(
        "the newest point may lack the data that you need:\n{}\n{last_good}choose --at {moment} or --at latest. If the changes \
         were intended, `lifeboat accept STREAM` closes the incidents",
        list(incidents, account)
    ))
}

fn refuse_last_good(incidents: &[Incident], account: Option<&str>) -> RepositoryError {
    RepositoryError::Refused(format!(
        "a stream has several open incidents, so no single point has all that it has lost:\n{}\nrestore each of these points with \
         --at NUMBER --if-exists replace --keep-newer, the newest first. If the changes were intended, `lifeboat accept STREAM` \
         closes the incidents",
        list(incidents, account)
    ))
}

fn list(incidents: &[Incident], account: Option<&str>) -> String {
    const SHOWN: usize = 10;
    let hidden = incidents.len().saturating_sub(SHOWN);
    let mut lines = Vec::new();
    if hidden > 0 {
        lines.push(format!(
            "  {hidden} earlier incidents; `lifeboat repo list` shows them"
        ));
    }
    let shown = incidents.iter().skip(hidden);
    lines.extend(
        shown.map(|incident| format!("  {}", incident.describe(account, &Identities::default()))),
    );
    lines.join("\n")
}

//! Chooses the point for a restore.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;

use crate::catalog::{Catalog, Moment};
use crate::chain::{describe_stream, describe_streams};
use crate::error::{RepositoryError, Result};
use crate::incident::Incident;
use crate::point::Point;
use lifeboat_archive::model::NameFilter;

impl Catalog {
    /// Returns the point for a restore of these streams. Without a moment it is the newest one, unless one of them has a
    /// severe incident.
    ///
    /// # Errors
    /// [`RepositoryError::Refused`] after an incident. Other errors if there is no such point, or it is damaged.
    pub async fn choose(&self, moment: Option<Moment>, names: &NameFilter) -> Result<Point> {
        self.choose_boxed(moment, names).await
    }

    fn choose_boxed<'a>(
        &'a self,
        moment: Option<Moment>,
        names: &'a NameFilter,
    ) -> BoxFuture<'a, Result<Point>> {
        Box::pin(async move {
            let newest = self.numbers().max().unwrap_or(0);
            let point = match moment {
                None | Some(Moment::Latest) => self.point(newest).await?,
                Some(Moment::Point(number)) => self.point(number).await?,
                Some(Moment::Time(time)) => self.last_until(time).await?,
                Some(Moment::LastGood) => self.last_good(names).await?,
            };
            let mut incidents = self.pruned.open_incidents(&point);
            incidents.retain(|incident| {
                moment.is_none() && incident.is_severe() && names.matches(&incident.stream)
            });
            match incidents.is_empty() {
                true => Ok(point),
                false => Err(refuse_newest(&incidents, None)),
            }
        })
    }

    /// Returns the incident that [`Moment::LastGood`] undoes for each of these streams: the first severe one, or else the
    /// first one.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn incidents_to_undo(&self, names: &NameFilter) -> Result<Vec<Incident>> {
        let mut incidents = self.incidents().await?;
        incidents.retain(|one| names.matches(&one.stream));
        incidents.sort_by_key(|one| (one.stream.clone(), !one.is_severe(), one.point));
        incidents.dedup_by(|later, first| later.stream == first.stream);
        Ok(incidents)
    }

    async fn last_good(&self, names: &NameFilter) -> Result<Point> {
        let mut point = self.point(self.numbers().max().unwrap_or(0)).await?;
        let mut undone = Vec::new();
        for incident in self.incidents_to_undo(names).await? {
            point.take_stream_of(&self.point(incident.point_before).await?, &incident.stream)?;
            undone.push((incident.stream, incident.point_before));
        }
        if !undone.is_empty() {
            self.take_back_mirrors(&mut point, undone).await?;
        }
        Ok(point)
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

/// `account` is the location of the repository, if that is a part of the repository of a system.
pub(crate) fn refuse_newest(incidents: &[Incident], account: Option<&str>) -> RepositoryError {
    const SHOWN: usize = 10;
    let mut lines = vec![String::from(
        "the newest point may lack the data that you need:",
    )];
    let hidden = incidents.len().saturating_sub(SHOWN);
    lines.extend(
        (hidden > 0)
            .then(|| format!("  {hidden} earlier incidents; `lifeboat repo list` shows them")),
    );
    lines.extend(
        incidents[hidden..]
            .iter()
            .map(|incident| format!("  {}", incident.describe(account))),
    );
    let moment = if account.is_some() { "TIME" } else { "NUMBER" };
    lines.push(format!(
        "use --at last-good for the state before each incident, or choose --at {moment} or --at latest. If the changes were \
         intended, `lifeboat accept STREAM` closes the incidents",
    ));
    RepositoryError::Refused(lines.join("\n"))
}

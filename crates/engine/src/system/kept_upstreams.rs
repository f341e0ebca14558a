//! Checks the existing copies of the streams that a restore keeps, so that a repeated restore does not hide what the first has
//! reported. By then a copy has followed its restored upstream, so its last message shows nothing.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::FutureExt as _;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::logins::Logins;
use super::planned::{PlannedAccount, connect, existing_links};
use crate::audit::{count_surplus, describe_surplus, find_countable, visible_surplus};
use crate::backup::{
    BackupError, CHECK_TIMEOUT, Reader, Result, SearchBudget, StreamBackup, describe_repeats,
    find_position_within, for_each_account,
};
use crate::copies::{StreamKey, UpstreamName, recreation_warning, skipped_messages};
use crate::forks::{Depth, Link, Readable};
use crate::jetstream::{self, Connection, StreamInfo};
use crate::survey::{Imports, Survey, SystemConnection};
use lifeboat_archive::model::parse_time_ns;

/// A mirror or a source that is not restored, with an upstream that exists and has the history of its backup.
struct Pair<'a> {
    key: &'a StreamKey,
    label: String,
    info: &'a StreamInfo,
    /// When it has stored its last message.
    last_time_ns: Option<i64>,
    /// The configuration of the mirror or the source.
    config: &'a Value,
    /// A login of its account.
    reader: Option<&'a Connection>,
    /// Its backup, if it has the history of that.
    saved: Option<&'a StreamBackup>,
    /// Whether it has to be counted before a message is read.
    is_countable: bool,
    can_restart: bool,
    name: UpstreamName<'a>,
    upstream_login: &'a Connection,
    upstream_backup: &'a StreamBackup,
}

/// What the comparison of a pair has found.
enum Outcome {
    Fits,
    /// Only some messages were compared.
    Sampled,
    Harm(String),
}

/// Adds the harms to the plans of the upstreams' accounts.
pub(super) async fn check_copies_of_kept(
    (system, logins): (&SystemConnection, &Logins),
    (survey, imports): (&Survey, &Imports),
    restored: &BTreeSet<StreamKey>,
    accounts: &mut BTreeMap<String, PlannedAccount>,
) -> Result<()> {
    let links = Vec::from_iter(
        existing_links((survey, imports), restored).filter_map(|link| {
            let (id, owner) = accounts.get_key_value(&link.upstream.account)?;
            let upstream = (id, &owner.connection, owner.plan.kept(link.name.name)?);
            Some((link.key, link.config, link.name, upstream))
        }),
    );
    let ids = links.iter().map(|(key, ..)| key.account.clone()).collect();
    let readers = connect((system, logins), accounts, ids).await;
    let countable = BTreeSet::from_iter(find_countable(survey).map(|(key, _)| key));
    let (budget, deadline) = (
        &SearchBudget::new(CHECK_TIMEOUT),
        Instant::now() + CHECK_TIMEOUT,
    );
    let checks = links.into_iter().map(|(key, config, name, upstream)| {
        let (copy, (id, upstream_login, upstream_backup)) = (&survey.streams[key], upstream);
        let pair = Pair {
            key,
            label: format!("{}/{}", survey.accounts[&key.account], key.name),
            info: &copy.info,
            last_time_ns: copy.last_time_ns(),
            config,
            reader: readers.get(&key.account),
            saved: (accounts.get(&key.account)).and_then(|own| own.plan.kept(&key.name)),
            is_countable: countable.contains(key),
            can_restart: survey.can_restart_sources(key),
            name,
            upstream_login,
            upstream_backup,
        };
        async move { (id.clone(), pair.judge(budget, deadline).await, pair.label) }
    });
    let outcomes = for_each_account(checks).await;
    for (id, outcome, label) in outcomes {
        let failed = BackupError::request(format!("comparing {label} with its upstream"));
        let (outcome, Some(account)) = (outcome.map_err(failed)?, accounts.get_mut(&id)) else {
            continue;
        };
        match outcome {
            Outcome::Fits => {}
            Outcome::Sampled => account.plan.notes.push(format!(
                "only some messages of stream {label} were compared with its upstream"
            )),
            Outcome::Harm(text) => account.plan.missing.push(text),
        }
    }
    Ok(())
}

impl Pair<'_> {
    /// Further messages than the anchors are compared until the deadline.
    async fn judge(&self, budget: &SearchBudget, deadline: Instant) -> jetstream::Result<Outcome> {
        let (label, info, name) = (&self.label, self.info, self.name.name);
        let copied = match info.mirror {
            Some(_) => None,
            None => Some(find_position_within(self.reader, (info, self.config), &[], budget).await),
        };
        // The upstream can grow, so it is read last.
        let upstream = self.upstream_login.leader_info(name).await?;
        let end = upstream.state.last_seq;
        let position = copied.map_or(Some(info.state.reached_sequence()), |one| {
            one.decisive_position(end)
        });
        if let Some(harm) = position.and_then(|own| skipped_messages(own, end)) {
            return Ok(Outcome::Harm(format!(
                "stream {label} is ahead of its upstream {name}, so {harm}; run `lifeboat triage`"
            )));
        }
        if let Some(stall) = self.find_stall(&upstream, position).await? {
            return Ok(Outcome::Harm(stall));
        }
        let restarts = budget.run(self.will_restart(&upstream).boxed()).await;
        let backup = (self.upstream_backup, end);
        let repeats = describe_repeats((label, self.config), position, backup);
        let saved_end = self.saved.map_or(0, StreamBackup::last_sequence);
        let outcome = match (restarts, repeats) {
            (None, _) => None,
            (Some(true), Some(text)) => Some(Outcome::Harm(format!("stream {name}: {text}"))),
            // It has only what its backup has, and that is compared with the backup of its upstream.
            _ if info.state.last_seq <= saved_end => Some(Outcome::Fits),
            _ if position.is_none() && !self.has_followed(budget).await => {
                Some(Outcome::Harm(format!(
                    "stream {label} sources {name}, and its position is unknown: if it has copied sequences after {end}, it will skip \
                 as many new messages; check that the next message of {name} arrives"
                )))
            }
            _ => self.compare(&upstream, budget, deadline).boxed().await,
        };
        Ok(outcome.unwrap_or_else(|| Outcome::Harm(format!(
            "it is unknown whether stream {label} has the messages of its upstream {name}; that needs the logins of both \
             accounts, with STREAM.MSG.GET, and a leader for each stream"
        ))))
    }

    /// Finds a consumer of a queue that has not even delivered what the copy has, and is too far behind to catch up.
    async fn find_stall(
        &self,
        upstream: &StreamInfo,
        position: Option<u64>,
    ) -> jetstream::Result<Option<String>> {
        let Some(position) = position.filter(|_| upstream.settings().is_queue()) else {
            return Ok(None);
        };
        let listing = self.upstream_login.list_consumers(upstream.name());
        let mut consumers = listing.boxed().await?.infos;
        consumers.retain(|one| one.delivered.stream < position);
        let copy = Reader {
            account: Some(self.key.account.clone()),
            stream: self.key.name.clone(),
            position,
        };
        Ok(copy.find_stall(upstream.name(), &consumers))
    }

    /// Whether a queue without other inputs has stored a job since its upstream has got a message that the backup lacks.
    async fn has_followed(&self, budget: &SearchBudget) -> bool {
        if self.info.sources.len() > 1 || self.info.config["subjects"].is_array() {
            return false;
        }
        let first_new = self.upstream_backup.last_sequence().saturating_add(1);
        let reading = self.upstream_login.next_message(self.name.name, first_new);
        let first = budget.run(reading.boxed()).await.flatten();
        first.is_some_and(|one| Some(one.time_ns) <= self.last_time_ns)
    }

    /// Whether a source has last heard from an earlier stream with the name of its upstream.
    async fn will_restart(&self, upstream: &StreamInfo) -> jetstream::Result<bool> {
        let Some(reader) = self.reader.filter(|_| self.can_restart) else {
            return Ok(false);
        };
        let own: Value = reader.ask_leader(self.info.name(), &json!({}), 0).await?;
        let created_ns = upstream.created.as_deref().and_then(parse_time_ns);
        let now_ns = own["ts"].as_str().and_then(parse_time_ns);
        let sources = own["sources"].as_array().into_iter().flatten();
        let mut silences_ns = (sources.filter(|one| UpstreamName::of(one) == Some(self.name)))
            .filter_map(|one| one["active"].as_i64());
        let age_ns = now_ns.zip(created_ns).map(|(now, created)| now - created);
        Ok(silences_ns.any(|silence| silence >= 0 && age_ns.is_some_and(|age| age < silence)))
    }

    /// Returns nothing if the messages can't be read.
    async fn compare(
        &self,
        upstream: &StreamInfo,
        budget: &SearchBudget,
        deadline: Instant,
    ) -> Option<Outcome> {
        let (label, reader) = (&self.label, self.reader?);
        let info = &budget.run(reader.leader_info(self.info.name())).await?;
        let counting = count_surplus(reader, info, Some(self.upstream_login));
        let surplus = match self.is_countable {
            true => budget.run(counting).await?,
            false => None,
        };
        if let surplus @ 1.. = visible_surplus(info).max(surplus.unwrap_or(0)) {
            return Some(Outcome::Harm(format!(
                "stream {label}: {}",
                describe_surplus(surplus)
            )));
        }
        let streams = [
            Readable {
                login: reader.guarded(info).await,
                info,
            },
            Readable {
                login: self.upstream_login.guarded(upstream).await,
                info: upstream,
            },
        ];
        let first_new = self.upstream_backup.last_sequence().saturating_add(1);
        let anchors = (BTreeSet::from([first_new]), BTreeSet::new());
        let mut link = budget.run(Link::open(streams, self.name, anchors)).await?;
        // What it leaves out gets a note.
        let _ended = timeout_at(deadline, link.compare(Depth::All)).await;
        Some(match link.fork() {
            Some(fork) => Outcome::Harm(format!(
                "stream {label}: {}; back it up, delete it, and create it again{}",
                fork.describe(self.name.name),
                recreation_warning(info.settings().retention(), upstream.settings().retention())
            )),
            None if link.is_complete() => Outcome::Fits,
            None => Outcome::Sampled,
        })
    }
}

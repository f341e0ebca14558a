//! Selects the streams of an account, and orders them by the way in which messages move.
//!
//! Queues come first: a message that leaves one is then in the backup of the queue, or in that of the stream it went
//! to. Among the other streams, mirrors and streams with sources come before their upstreams. Otherwise they would be
//! ahead, and skip the next messages after a restore. A consumer of any stream can fill one that was saved already, so
//! its position is read before the first stream is saved.

use std::collections::{BTreeMap, BTreeSet};

use glob::Pattern;
use serde_json::{Map, Value};

use crate::backup::error::{BackupError, Result};
use crate::backup::options::AccountOptions;
use crate::backup::save::repair::is_queue;
use crate::copies::UpstreamName;
use lifeboat_archive::internal::is_valid_name;
use lifeboat_archive::internal::offline::AccountCounts;
use lifeboat_client::internal::{Connection, ConsumerInfo, Load, StreamInfo};
use lifeboat_model::internal::NameFilter;

/// The streams of the account, and which of them to back up.
pub(crate) struct StreamSelection {
    pub(crate) counts: AccountCounts,
    pub(crate) all: Vec<String>,
    /// Whether the account can have further selected streams, which only a meta leader could list.
    pub(crate) may_lack_names: bool,
    /// The streams whose leader did not respond at the start of the backup.
    pub(crate) silent: BTreeSet<String>,
    /// The streams that responded at the start of the backup.
    pub(crate) infos: BTreeMap<String, StreamInfo>,
    /// The consumers of the selected streams at the start of the backup, except those of queues.
    pub(crate) consumers: BTreeMap<String, Vec<ConsumerInfo>>,
    pub(crate) selected: Vec<String>,
}

impl StreamSelection {
    /// Fails if the patterns select none of the streams, unless they select one of the `earlier` backups, or can select
    /// those of other accounts.
    pub(crate) async fn fetch(
        connection: &Connection,
        options: &AccountOptions,
        earlier: &[&String],
    ) -> Result<Self> {
        let may_be_empty = connection.membership().is_some()
            || earlier.iter().any(|name| options.names.matches(name));
        let ((counts, all), may_lack_names) = match fetch_overview(connection).await? {
            Ok(overview) => (overview, false),
            Err(error) => recall_overview(connection, &options.names, earlier).ok_or(error)?,
        };
        let selected = all.iter().filter(|name| options.names.matches(name));
        let selected: Vec<String> = selected.cloned().collect();
        if selected.is_empty() && options.names.has_patterns() && !all.is_empty() && !may_be_empty {
            return Err(BackupError::InvalidInput(
                options.names.no_match_message(&all),
            ));
        }
        let reports = connection.reach_streams(&all).await;
        let reports = reports.map_err(BackupError::request("listing the streams"))?;
        let infos = reports.infos();
        let mut selection = Self {
            counts,
            consumers: BTreeMap::new(),
            selected,
            all,
            may_lack_names,
            silent: reports.silent,
            infos,
        };
        if !options.stream.snapshot.no_consumers {
            selection.consumers = selection.fetch_consumers(connection).await;
        }
        Ok(selection)
    }

    async fn fetch_consumers(
        &self,
        connection: &Connection,
    ) -> BTreeMap<String, Vec<ConsumerInfo>> {
        let (mut lists, mut consumers) = (connection.pipeline(Load::Query), BTreeMap::new());
        for name in self.selected_of(false) {
            match self
                .infos
                .get(&name)
                .filter(|_| !self.silent.contains(&name))
            {
                Some(info) if info.state.consumer_count == 0 => {
                    drop(consumers.insert(name, Vec::new()))
                }
                Some(info) => {
                    lists.push(info.consumer_page_bytes(), async move {
                        (connection.reach_consumers(info).await, name)
                    });
                }
                None => {}
            }
        }
        while let Some((list, name)) = lists.next().await {
            // The backup of the stream makes the same request, and reports why it fails.
            consumers.extend(list.ok().map(|(list, _)| (name, list.infos)));
        }
        consumers
    }

    /// Whether the server that has listed the streams may be cut off. A meta leader still responds for up to 20 seconds then, and
    /// does not know the streams that its successor has created.
    pub(crate) fn may_be_cut_off(&self) -> bool {
        self.infos.values().any(StreamInfo::is_losing_quorum)
    }

    pub(crate) fn config(&self, name: &str) -> Option<&Map<String, Value>> {
        self.infos.get(name)?.config.as_object()
    }

    pub(crate) fn is_queue(&self, name: &str) -> bool {
        self.config(name).is_some_and(is_queue)
    }

    /// Returns only the queues, or only the other streams.
    pub(crate) fn selected_of(&self, queues: bool) -> Vec<String> {
        let names = self
            .selected
            .iter()
            .filter(|name| self.is_queue(name) == queues);
        names.cloned().collect()
    }

    /// Whether a selected stream copies another one, or a stream of another account of the system.
    pub(crate) fn has_copies(&self, connection: &Connection) -> bool {
        let configs = self.selected.iter().filter_map(|name| self.config(name));
        configs
            .flat_map(UpstreamName::all_of)
            .any(|upstream| match upstream.api {
                Some(_) => upstream.exporter(connection).is_some(),
                None => self.selected.iter().any(|name| name == upstream.name),
            })
    }
}

type Overview = (AccountCounts, Vec<String>);

/// Fetches the size of the account and the names of its streams. The inner error says that there is no meta leader.
pub(crate) async fn fetch_overview(connection: &Connection) -> Result<Result<Overview>> {
    let failed = BackupError::request("listing the streams of the account");
    let overview = connection.reach_overview().await.map_err(failed)?;
    let overview = overview.map(|(totals, names)| {
        let counts = AccountCounts {
            streams: totals.usage.streams,
            consumers: totals.usage.consumers,
        };
        (counts, names)
    });
    Ok(overview.map_err(BackupError::request(
        "no meta leader lists the streams of the account, so name each one with --include",
    )))
}

/// Returns the streams that are known without a meta leader, if one is selected, and whether the selection can have others.
fn recall_overview(
    connection: &Connection,
    filter: &NameFilter,
    earlier: &[&String],
) -> Option<(Overview, bool)> {
    let named = filter.include.iter().map(Pattern::as_str);
    let named = named.filter(|name| Pattern::escape(name) == *name && is_valid_name(name));
    let mut names: BTreeSet<String> = named.clone().map(str::to_owned).collect();
    let may_lack_names = filter.include.is_empty() || named.count() < filter.include.len();
    names.extend(connection.known_streams());
    names.extend(
        connection
            .membership()
            .into_iter()
            .flat_map(|own| own.streams.clone()),
    );
    names.extend(earlier.iter().copied().cloned());
    let counts = AccountCounts {
        streams: names.len() as u64,
        consumers: 0,
    };
    let has_selected = names.iter().any(|name| filter.matches(name));
    has_selected.then(|| ((counts, Vec::from_iter(names)), may_lack_names))
}

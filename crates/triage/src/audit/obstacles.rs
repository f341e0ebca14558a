//! Finds what keeps streams from taking messages. The audit and the triage both use it.

use semver::Version;

use super::text::{names, size};
use lifeboat_client::internal::{AccountTotals, Usage};
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::survey::{Health, Room, SeenStream, Survey};
use lifeboat_model::internal::config::Storage;
use lifeboat_model::internal::finding::Severity;

/// The shares of a limit, in percent, from which on an obstacle is a warning, and critical.
const ALMOST_FULL: u128 = 90;
const FULL: u128 = 98;
const REPORTS_WRITE_ERRORS_SINCE: Version = Version::new(2, 14, 0);

#[derive(Debug, Clone)]
#[cfg_attr(test, derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Obstacle {
    ServerLimit {
        node: String,
        room: Room,
    },
    AccountLimit {
        /// Not set in the audit of one account.
        id: Option<String>,
        /// The number of replicas of the streams that it applies to, if the account has tiers.
        tier: Option<u64>,
        room: Room,
    },
    /// The replica takes no further message until its server restarts.
    WriteError {
        node: String,
        stream: StreamKey,
        error: String,
    },
}

impl Obstacle {
    pub(crate) fn severity(&self) -> Severity {
        match self {
            Self::ServerLimit { room, .. } | Self::AccountLimit { room, .. }
                if room.percent_used() < FULL =>
            {
                Severity::Warning
            }
            Self::ServerLimit { .. } | Self::AccountLimit { .. } | Self::WriteError { .. } => {
                Severity::Critical
            }
        }
    }

    pub(crate) fn node(&self) -> Option<&String> {
        match self {
            Self::ServerLimit { node, .. } | Self::WriteError { node, .. } => Some(node),
            Self::AccountLimit { .. } => None,
        }
    }

    pub(crate) fn affects(&self, key: &StreamKey, seen: &SeenStream) -> bool {
        match self {
            Self::ServerLimit { node, room } => {
                room.store == seen.store() && seen.replicas.contains_key(node)
            }
            Self::AccountLimit { id, tier, room } => {
                let is_in_tier =
                    tier.is_none_or(|replicas| replicas == seen.info.settings().replicas());
                room.store == seen.store() && id.as_ref() == Some(&key.account) && is_in_tier
            }
            Self::WriteError { stream, .. } => stream == key,
        }
    }

    pub(crate) fn account(&self) -> Option<&String> {
        match self {
            Self::ServerLimit { .. } => None,
            Self::AccountLimit { id, .. } => id.as_ref(),
            Self::WriteError { stream, .. } => Some(&stream.account),
        }
    }

    pub(crate) fn describe(&self, survey: &Survey) -> String {
        let at_limit = |owner: &str, room: &Room, setting: &str| {
            let (used, limit) = (size(room.used), size(room.limit));
            format!(
                "{owner} uses {used} of {limit} ({setting}), and rejects messages at that limit"
            )
        };
        match self {
            Self::ServerLimit { node, room } => match room.store {
                Storage::File => at_limit(node, room, "max_file_store"),
                Storage::Memory => at_limit(node, room, "max_memory_store"),
            },
            Self::AccountLimit { id, tier, room } => {
                let account = match id {
                    Some(id) => format!("account {}", survey.accounts.get(id).unwrap_or(id)),
                    None => String::from("the account"),
                };
                let tier = tier.map(|replicas| format!("tier R{replicas} of "));
                at_limit(
                    &(tier.unwrap_or_default() + &account),
                    room,
                    room.store.usage_key(),
                )
            }
            Self::WriteError { node, error, .. } => {
                format!("{node} can't write to its disk ({error})")
            }
        }
    }

    pub(crate) fn remedy(&self) -> &'static str {
        match self {
            Self::ServerLimit { .. } => "raise it, or move streams",
            Self::AccountLimit { .. } => "raise it in the account's JWT or configuration",
            Self::WriteError { .. } => {
                "enlarge or repair the disk, and delete no file of JetStream"
            }
        }
    }
}

fn is_scarce(room: &Room) -> bool {
    room.percent_used() >= ALMOST_FULL
}

/// Finds the fullest limit that an account reports to its own login, or that of each tier.
pub(super) fn find_account_limits(totals: &AccountTotals, id: Option<&String>) -> Vec<Obstacle> {
    let tiers = totals.tiers.iter().filter_map(|(name, usage)| {
        let replicas = name.strip_prefix('R')?.parse().ok()?;
        Some((Some(replicas), usage))
    });
    let limits = tiers
        .chain([(None, &totals.usage)])
        .filter_map(|(tier, usage)| {
            Some(Obstacle::AccountLimit {
                id: id.cloned(),
                tier,
                room: find_scarce_room(usage, tier.unwrap_or(1))?,
            })
        });
    limits.collect()
}

/// Servers report the bytes of all replicas, but the limit of a tier applies to each replica.
fn find_scarce_room(usage: &Usage, replicas: u64) -> Option<Room> {
    let room = |store, used: u64, limit: i64| Room {
        store,
        used: used / replicas.max(1),
        limit: limit.try_into().unwrap_or(0),
    };
    let rooms = [
        room(Storage::File, usage.storage, usage.limits.max_storage),
        room(Storage::Memory, usage.memory, usage.limits.max_memory),
    ];
    rooms
        .into_iter()
        .filter(is_scarce)
        .max_by_key(|room| room.percent_used())
}

pub(crate) fn find_obstacles(survey: &Survey, health: &Health) -> Vec<Obstacle> {
    let mut obstacles = Vec::new();
    for (node, server) in &survey.roll_call.servers {
        for room in server.rooms().into_iter().filter(is_scarce) {
            obstacles.push(Obstacle::ServerLimit {
                node: node.clone(),
                room,
            });
        }
    }
    for id in survey.accounts.keys() {
        for room in survey.roll_call.rooms_of_account(id).filter(is_scarce) {
            obstacles.push(Obstacle::AccountLimit {
                id: Some(id.clone()),
                tier: None,
                room,
            });
        }
    }
    for (stream, errors) in &health.streams {
        for (node, error) in errors
            .iter()
            .filter(|(_, error)| Health::is_write_error(error))
        {
            obstacles.push(Obstacle::WriteError {
                node: node.clone(),
                stream: stream.clone(),
                error: error.clone(),
            });
        }
    }
    obstacles
}

/// Names the obstacles that the system account can't see.
pub(crate) fn describe_hidden_obstacles(survey: &Survey) -> Vec<String> {
    let call = &survey.roll_call;
    let mut hidden = Vec::new();
    let old_servers = call
        .servers
        .values()
        .filter(|server| server.version() < Some(REPORTS_WRITE_ERRORS_SINCE));
    let old_servers = names(old_servers.map(|server| server.name.as_str()), "");
    if !old_servers.is_empty() {
        hidden.push(format!("whether a disk is full, because servers before 2.14 report neither free space nor failed writes; run `df` on {old_servers}"));
    }
    hidden
}

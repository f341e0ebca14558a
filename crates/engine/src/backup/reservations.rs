//! Gives restored streams their `max_bytes`, if they were sent without it.
//!
//! A stream has the restore marker for as long as it lacks its limit. If the process is killed, `triage` reports the
//! stream, and the next restore finishes it.

use std::sync::Arc;
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::{Map, Value};
use tokio::sync::Mutex;

use super::plan::restore_plan::RestorePlan;
use super::plan::upload_form::{lift_size_limit, reservation_of};
use super::restore_marker::{add_abandoned_marker, remove_marker};
use lifeboat_client::internal::{Connection, StreamState};

const UPDATE_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a stream did not get its limit.
#[derive(Debug, Clone)]
enum Refusal {
    NoRoom(String),
    /// Clients have published more than the limit, and the stream must not evict messages.
    Outgrown,
    NoResponse(String),
}

#[derive(Debug, Clone)]
enum State {
    /// The stream has its limit, and no marker.
    Finished,
    Lifted,
    /// The stream has its limit, and still the marker.
    Set,
    Refused(Refusal),
}

/// The planned size limit of a stream.
#[derive(Debug)]
pub(super) struct Reservation {
    connection: Connection,
    stream: String,
    max_bytes: u64,
    discard: Value,
    requires_max_bytes: bool,
}

impl Reservation {
    /// Returns `None` for a stream without `max_bytes`.
    pub(super) fn of(connection: &Connection, plan: &RestorePlan) -> Option<Self> {
        let max_bytes = reservation_of(plan.settings());
        (max_bytes > 0).then(|| Self {
            connection: connection.clone(),
            stream: plan.stream.clone(),
            max_bytes,
            discard: plan
                .config
                .get("discard")
                .cloned()
                .unwrap_or_else(|| Value::from("old")),
            requires_max_bytes: plan.upload.requires_max_bytes,
        })
    }

    /// Sets the limit. If that fails, returns what the stream lacks.
    pub(super) async fn set_or_describe(&self) -> Option<String> {
        let refusal = self.set().await.err()?;
        Some(self.describe(&refusal))
    }

    async fn set(&self) -> Result<(), Refusal> {
        self.update(|config, state| {
            if state.bytes > self.max_bytes && self.discard == "new" {
                return Err(Refusal::Outgrown);
            }
            config.insert(String::from("max_bytes"), Value::from(self.max_bytes));
            config.insert(String::from("discard"), self.discard.clone());
            Ok(())
        })
        .await
    }

    async fn lift(&self) -> Result<(), Refusal> {
        self.update(|config, state| {
            lift_size_limit(config, state.bytes, false);
            add_abandoned_marker(config);
            Ok(())
        })
        .await
    }

    async fn unmark(&self) -> Result<(), Refusal> {
        self.update(|config, _| {
            remove_marker(config);
            Ok(())
        })
        .await
    }

    /// Edits the current configuration. Repeats the request until it succeeds or the servers lack room.
    async fn update(
        &self,
        edit: impl Fn(&mut Map<String, Value>, StreamState) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let updated = until(UPDATE_TIMEOUT, || async {
            let info = match self.connection.leader_info(&self.stream).await {
                Ok(info) => info,
                Err(error) => return Probe::Pending(error.to_string()),
            };
            let mut config = info.config.as_object().cloned().unwrap_or_default();
            if let Err(refusal) = edit(&mut config, info.state) {
                return Probe::Ready(Err(refusal));
            }
            let config = Value::Object(config);
            match self.connection.update_stream(&self.stream, &config).await {
                Ok(_) => Probe::Ready(Ok(())),
                Err(error) if error.lacks_storage() => {
                    Probe::Ready(Err(Refusal::NoRoom(error.to_string())))
                }
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        match updated.await {
            Ok(outcome) => outcome,
            Err(timed_out) => Err(Refusal::NoResponse(timed_out.last_seen)),
        }
    }

    fn describe(&self, refusal: &Refusal) -> String {
        let (cause, condition) = match refusal {
            Refusal::NoRoom(reason) => (reason.as_str(), "the servers have room"),
            Refusal::Outgrown => ("clients have published more than that", "it has shrunk"),
            Refusal::NoResponse(reason) => (reason.as_str(), "the servers respond"),
        };
        let mut settings = format!("max_bytes {}", self.max_bytes);
        if self.requires_max_bytes && self.discard != "new" {
            settings.push_str(" and discard old");
        }
        format!(
            "it lacks its size limit ({cause}); when {condition}, give it {settings} with \
             `nats stream edit`"
        )
    }
}

/// A restored stream that lacks its size limit in the end.
#[derive(Debug)]
pub(crate) struct MissingLimit {
    pub(crate) account: String,
    pub(crate) stream: String,
    pub(crate) description: String,
}

#[derive(Debug)]
struct Entry {
    account: String,
    reservation: Reservation,
    state: State,
}

/// The streams with `max_bytes` that one restore has created so far. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reservations {
    /// The account of the streams that are added through this clone. It is empty unless there are several.
    account: String,
    entries: Arc<Mutex<Vec<Entry>>>,
}

impl Reservations {
    pub(crate) fn of_account(&self, account: &str) -> Self {
        Self {
            account: account.to_owned(),
            entries: Arc::clone(&self.entries),
        }
    }

    /// Adds a stream that still needs its limit, and has the marker.
    pub(super) async fn add_lifted(&self, reservation: Reservation) {
        self.add(reservation, State::Lifted).await;
    }

    /// Adds a stream that has its limit.
    pub(super) async fn add_finished(&self, reservation: Reservation) {
        self.add(reservation, State::Finished).await;
    }

    async fn add(&self, reservation: Reservation, state: State) {
        self.entries.lock().await.push(Entry {
            account: self.account.clone(),
            reservation,
            state,
        });
    }

    /// Takes back the reservations, because an upload needs their room. Returns whether there was one.
    pub(super) async fn lift_all(&self) -> bool {
        lift(&mut self.entries.lock().await).await
    }

    /// Sets the limits that are lifted.
    pub(super) async fn set_all(&self) {
        let mut entries = self.entries.lock().await;
        set(&mut entries).await;
        // The meta leader of 2.12.8 compares an update with its own store, wherever the stream is. So the streams of
        // other servers have to get their limits before its own.
        let was_rejected_by_cluster = |entry: &Entry| {
            matches!(entry.state, State::Refused(Refusal::NoRoom(_)))
                && !entry.reservation.connection.is_standalone()
        };
        if entries.iter().any(was_rejected_by_cluster) {
            entries.sort_by_key(|entry| !was_rejected_by_cluster(entry));
            lift(&mut entries).await;
            set(&mut entries).await;
        }
    }

    /// Sets the limits that are lifted, and removes the markers.
    pub(crate) async fn finish(&self) -> Vec<MissingLimit> {
        self.set_all().await;
        let mut missing = Vec::new();
        for entry in self.entries.lock().await.drain(..) {
            let reservation = &entry.reservation;
            let description = match &entry.state {
                State::Finished => continue,
                // The marker lets the next restore finish the stream.
                State::Refused(refusal @ Refusal::NoResponse(_)) => reservation.describe(refusal),
                State::Refused(refusal) => {
                    let _still_marked = reservation.unmark().await;
                    reservation.describe(refusal)
                }
                State::Lifted | State::Set => match reservation.unmark().await {
                    Ok(()) => continue,
                    Err(_) => String::from(
                        "it still has its restore marker; repeat the restore with --if-exists skip",
                    ),
                },
            };
            missing.push(MissingLimit {
                account: entry.account,
                stream: entry.reservation.stream,
                description,
            });
        }
        missing
    }
}

async fn lift(entries: &mut [Entry]) -> bool {
    let mut has_lifted = false;
    for entry in entries {
        // A required limit could only be lowered, and the stream would then reject the messages of its clients.
        let has_limit = matches!(entry.state, State::Finished | State::Set);
        if !has_limit || entry.reservation.requires_max_bytes {
            continue;
        }
        match entry.reservation.lift().await {
            Ok(()) => (entry.state, has_lifted) = (State::Lifted, true),
            Err(Refusal::NoResponse(_)) => {
                // The update may have been applied.
                entry.state = State::Lifted;
                break;
            }
            Err(Refusal::NoRoom(_) | Refusal::Outgrown) => {}
        }
    }
    has_lifted
}

async fn set(entries: &mut [Entry]) {
    // Each further stream would wait for the same timeout.
    let mut silence = None;
    for entry in entries {
        if matches!(entry.state, State::Finished | State::Set) {
            continue;
        }
        let outcome = match silence.clone() {
            Some(refusal) => Err(refusal),
            None => entry.reservation.set().await,
        };
        if let Err(refusal @ Refusal::NoResponse(_)) = &outcome {
            silence = Some(refusal.clone());
        }
        entry.state = outcome.map_or_else(State::Refused, |()| State::Set);
    }
}

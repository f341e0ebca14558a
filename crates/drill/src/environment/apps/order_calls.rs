//! Gives each call of an order a position that the next order has too.
//!
//! A count would not do: a login, a poll or a prepared statement shifts all later calls. So a position is the name of a call
//! together with the name of the previous call on its connection, such as `COMMIT` after `INSERT bills`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use crate::history::DependencyUse;
use crate::traffic::{CallName, CallReader, IdMarks};

/// The orders whose IDs are recognized.
const RECENT_ORDERS: usize = 32;
/// A worker that acknowledges first makes its calls within this time.
const WORK_WITHIN: Duration = Duration::from_secs(1);
const MAX_POSITIONS: usize = 1000;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Call {
    pub(crate) dependency: String,
    pub(crate) name: CallName,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(crate) call: Call,
    previous: Option<CallName>,
    /// Whether the request or its response contains the ID.
    pub(crate) has_id: bool,
    /// The same for the previous call. It distinguishes the `COMMIT` of the poll that has found an order in an outbox.
    follows_id: bool,
    /// The number of such calls that the order has made before.
    repetition: u64,
    /// Whether the service makes such calls without an order too.
    pub(crate) is_polled: bool,
}

/// The calls of one connection.
#[derive(Debug)]
pub(super) struct Conversation {
    pub(super) dependency: String,
    pub(super) reader: CallReader,
    last: Option<LastCall>,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The bytes belong to no call, like those that prepare a statement.
    Between,
    Request,
    Response,
}

#[derive(Debug)]
struct LastCall {
    order: u64,
    name: CallName,
    previous: Option<CallName>,
    follows_id: bool,
    has_id: bool,
    repetition: u64,
    is_during_work: bool,
    /// Its number among all calls of the service.
    number: u64,
}

/// A piece of a request or of a response.
#[derive(Debug)]
pub(super) struct Piece {
    /// Not set if it belongs to no call, or to a poll.
    pub(super) position: Option<Position>,
    /// See [`OrderCalls::count`].
    pub(super) number: u64,
    pub(super) is_first: bool,
}

#[derive(Debug, Default)]
pub(crate) struct OrderCalls {
    order: u64,
    /// Newest last.
    marks: VecDeque<IdMarks>,
    repetitions: BTreeMap<(Call, Option<CallName>), u64>,
    /// The answered calls of the current order.
    pub(crate) positions: Vec<Position>,
    /// The number of calls so far.
    pub(super) count: u64,
    polled: BTreeSet<Call>,
    pub(crate) is_idle: bool,
    /// Whether a command is placing an order through the interface of the service.
    pub(crate) is_driven: bool,
    unanswered_deliveries: u64,
    last_delivery_at: Option<Instant>,
    pub(crate) uses: BTreeMap<String, DependencyUse>,
}

impl Conversation {
    pub(super) fn new(dependency: String) -> Self {
        Self {
            dependency,
            reader: CallReader::default(),
            last: None,
            stage: Stage::Between,
        }
    }

    /// The words of the current call.
    pub(super) fn words(&self) -> Option<String> {
        self.current()?.name.words()
    }

    fn current(&self) -> Option<&LastCall> {
        self.last.as_ref().filter(|_| self.stage != Stage::Between)
    }
}

impl OrderCalls {
    /// `id` can also be the text with which the IDs of a command begin.
    pub(crate) fn begin_order(&mut self, id: &str) {
        self.order += 1;
        self.repetitions.clear();
        self.positions.clear();
        self.marks.push_back(IdMarks::of(id));
        if self.marks.len() > RECENT_ORDERS {
            self.marks.pop_front();
        }
    }

    /// Adds an ID that a command has printed.
    pub(crate) fn add_id(&mut self, id: &str) {
        if let Some(marks) = self.marks.back_mut() {
            marks.add(id);
        }
    }

    pub(super) fn has_recent_id(&self, bytes: &[u8]) -> bool {
        self.marks.iter().any(|marks| marks.occur_in(bytes))
    }

    pub(super) fn add_delivery(&mut self) {
        self.unanswered_deliveries += 1;
        self.last_delivery_at = Some(Instant::now());
    }

    pub(super) fn add_response(&mut self) {
        self.unanswered_deliveries = self.unanswered_deliveries.saturating_sub(1);
    }

    pub(super) fn forget_deliveries(&mut self) {
        self.unanswered_deliveries = 0;
    }

    pub(super) fn is_working(&self) -> bool {
        self.unanswered_deliveries > 0
    }

    pub(super) fn add_request_bytes(
        &mut self,
        conversation: &mut Conversation,
        bytes: &[u8],
    ) -> Piece {
        let is_first = conversation.stage != Stage::Request;
        if is_first {
            conversation.stage = Stage::Between;
            if let Some(name) = conversation.reader.read(bytes) {
                self.begin_call(conversation, name, self.has_current_id(bytes));
            }
        }
        self.add_use(conversation, bytes);
        self.add_bytes(conversation, bytes, is_first)
    }

    pub(super) fn add_response_bytes(
        &mut self,
        conversation: &mut Conversation,
        bytes: &[u8],
    ) -> Piece {
        let is_first = conversation.stage == Stage::Request;
        if is_first {
            conversation.stage = Stage::Response;
        }
        let piece = self.add_bytes(conversation, bytes, is_first);
        if is_first && self.positions.len() < MAX_POSITIONS {
            self.positions.extend(piece.position.clone());
        }
        piece
    }

    fn begin_call(&mut self, conversation: &mut Conversation, name: CallName, has_id: bool) {
        let call = Call {
            dependency: conversation.dependency.clone(),
            name: name.clone(),
        };
        if self.is_idle && !self.is_working() && self.polled.len() < MAX_POSITIONS {
            self.polled.insert(call.clone());
        }
        let last = conversation
            .last
            .take()
            .filter(|last| last.order == self.order);
        let follows_id = last.as_ref().is_some_and(|last| last.has_id);
        let previous = last.map(|last| last.name);
        // The number of polls depends on the time that an order takes.
        let repetition = if self.polled.contains(&call) && !has_id {
            0
        } else {
            self.count_repetition(call, previous.clone())
        };
        self.count += 1;
        conversation.stage = Stage::Request;
        conversation.last = Some(LastCall {
            order: self.order,
            name,
            previous,
            follows_id,
            has_id,
            repetition,
            is_during_work: self.is_working(),
            number: self.count,
        });
    }

    fn count_repetition(&mut self, call: Call, previous: Option<CallName>) -> u64 {
        if self.repetitions.len() >= MAX_POSITIONS {
            self.repetitions.clear();
        }
        let repetitions = self.repetitions.entry((call, previous)).or_default();
        std::mem::replace(repetitions, *repetitions + 1)
    }

    fn has_current_id(&self, bytes: &[u8]) -> bool {
        self.marks.back().is_some_and(|marks| marks.occur_in(bytes))
    }

    /// A driver that writes to other addresses still greets and monitors the given one, so logins do not count.
    fn add_use(&mut self, conversation: &Conversation, bytes: &[u8]) {
        let is_call = conversation
            .current()
            .is_some_and(|call| call.name != CallName::Login);
        let follows_delivery = self
            .last_delivery_at
            .is_some_and(|at| at.elapsed() < WORK_WITHIN);
        let extent = if self.has_recent_id(bytes) {
            DependencyUse::WithIds
        } else if is_call && (self.is_working() || self.is_driven || follows_delivery) {
            DependencyUse::WithoutIds
        } else {
            return;
        };
        let known = self
            .uses
            .entry(conversation.dependency.clone())
            .or_default();
        *known = extent.max(*known);
    }

    fn add_bytes(&self, conversation: &mut Conversation, bytes: &[u8], is_first: bool) -> Piece {
        if let Some(last) = conversation
            .last
            .as_mut()
            .filter(|_| conversation.stage != Stage::Between)
        {
            last.has_id |= self.has_current_id(bytes);
        }
        let current = conversation.current();
        Piece {
            position: current.and_then(|call| self.position_of(&conversation.dependency, call)),
            number: current.map_or(0, |call| call.number),
            is_first,
        }
    }

    fn position_of(&self, dependency: &str, last: &LastCall) -> Option<Position> {
        let call = Call {
            dependency: dependency.to_owned(),
            name: last.name.clone(),
        };
        let concerns_order = last.has_id || last.follows_id;
        let is_polled = !last.has_id && self.polled.contains(&call);
        (!is_polled || concerns_order || last.is_during_work).then(|| Position {
            call,
            previous: last.previous.clone(),
            has_id: last.has_id,
            follows_id: last.follows_id,
            repetition: last.repetition,
            is_polled: is_polled && !concerns_order,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(calls: &mut OrderCalls, connection: &mut Conversation, request: &str, response: &str) {
        calls.add_request_bytes(connection, request.as_bytes());
        calls.add_response_bytes(connection, response.as_bytes());
    }

    fn poll(calls: &mut OrderCalls, connection: &mut Conversation, rows: &str) {
        call(calls, connection, "select outbox\n", rows);
        call(calls, connection, "commit\n", "ok");
    }

    #[test]
    fn polls_shift_no_position_but_the_poll_that_finds_the_order_has_its_own() {
        let mut calls = OrderCalls::default();
        let [mut relay, mut worker] = [(); 2].map(|()| Conversation::new(String::from("DB")));
        calls.is_idle = true;
        poll(&mut calls, &mut relay, "none");
        calls.is_idle = false;

        let positions = [("order-1", 1), ("order-2", 4)].map(|(id, polls)| {
            calls.begin_order(id);
            (0..polls).for_each(|_| poll(&mut calls, &mut relay, "none"));
            poll(&mut calls, &mut relay, id);
            calls.add_delivery();
            for request in ["update\n", "update\n", "update\n", "commit\n"] {
                call(&mut calls, &mut worker, request, "ok");
            }
            calls.add_response();
            calls.positions.clone()
        });
        assert_eq!(positions[0], positions[1]);
        let names = positions[0]
            .iter()
            .filter_map(|position| position.call.name.words());
        assert_eq!(
            Vec::from_iter(names),
            ["select", "commit", "update", "update", "update", "commit"]
        );
        assert_eq!(BTreeSet::from_iter(&positions[0]).len(), 6);
    }
}

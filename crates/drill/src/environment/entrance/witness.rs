//! Follows one connection of a command, and notes what can explain its failure.

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lifeboat_harness::{Direction, LoginProblem, Passage, Tap};
use lifeboat_wait::pause_for;
use memchr::memmem;
use parking_lot::Mutex;
use serde_json::Value;

use crate::history::{Clue, Denial};
use crate::traffic::jetstream::parse_denial;
use lifeboat_archive::internal::protocol::{Frame, FrameReader, Message};
use lifeboat_spec::internal::access::{Access, Account};

const MAX_CLUES: usize = 100;
/// How long the response to a restore request is held back.
///
/// That response and the server's subscription for the chunks cross different routes. The proxies of the routes make it more
/// likely that the response arrives first, and the `nats` CLI then fails with "no responders".
const SUBSCRIPTION_DELAY: Duration = Duration::from_millis(25);

/// What the connections of a command have shown.
#[derive(Debug, Default)]
pub(super) struct Clues {
    /// A `UserDirectory` has to be unwind safe.
    all: AssertUnwindSafe<Mutex<BTreeSet<Clue>>>,
    has_connected: AtomicBool,
}

impl Clues {
    pub(super) fn add(&self, clue: Clue) {
        let mut clues = self.all.lock();
        if clues.len() < MAX_CLUES {
            clues.insert(clue);
        }
    }

    pub(super) fn take(&self) -> BTreeSet<Clue> {
        if !self.has_connected.swap(false, Ordering::Relaxed) {
            self.add(Clue::NeverConnected);
        }
        std::mem::take(&mut self.all.lock())
    }
}

pub(super) struct Witness {
    /// Not set after bytes that it could not read.
    from_client: Option<FrameReader>,
    from_server: Option<FrameReader>,
    conversation: Conversation,
}

struct Conversation {
    access: Arc<Access>,
    clues: Arc<Clues>,
    /// The name of the drill's own user of the system account.
    system_user: String,
    /// The name of the user in production.
    user: String,
    /// The subject that a server has named for the chunks of the last restore.
    chunk_subject: String,
    /// The reply subject of the last chunk of a restore.
    chunk_reply: Vec<u8>,
}

impl Witness {
    pub(super) fn new(access: &Arc<Access>, clues: &Arc<Clues>, system_user: &str) -> Self {
        clues.has_connected.store(true, Ordering::Relaxed);
        Self {
            from_client: Some(FrameReader::default()),
            from_server: Some(FrameReader::default()),
            conversation: Conversation {
                access: Arc::clone(access),
                clues: Arc::clone(clues),
                system_user: system_user.to_owned(),
                user: String::new(),
                chunk_subject: String::new(),
                chunk_reply: Vec::new(),
            },
        }
    }
}

impl Tap for Witness {
    fn client_sent(&mut self, bytes: &[u8]) {
        follow(&mut self.from_client, bytes, |frame| {
            if let Frame::Connect(json) = frame {
                self.conversation.log_in(json);
            } else if let Frame::Message(request) = frame {
                self.conversation.send(&request);
            }
        });
    }

    fn client_receives(&mut self, _bytes: &[u8]) {}

    fn login_failed(&mut self, problem: &LoginProblem) {
        if let LoginProblem::TlsFailed(reason) = problem {
            self.conversation.clues.add(Clue::TlsFailed {
                reason: reason.clone(),
            });
        } else if *problem == LoginProblem::MissingTls {
            self.conversation.clues.add(Clue::NoTls);
        }
    }

    fn intercept(&mut self, direction: Direction, bytes: &[u8]) -> Option<Vec<Passage>> {
        if direction == Direction::Forward {
            return None;
        }
        let mut begins_restore = false;
        follow(&mut self.from_server, bytes, |frame| {
            self.conversation.receive(frame);
            if let Frame::Message(response) = frame
                && let Some(subject) = chunk_subject(&response)
            {
                self.conversation.chunk_subject = subject;
                begins_restore = true;
            }
        });
        begins_restore.then(|| {
            vec![
                Passage::Pause(Box::pin(pause_for(SUBSCRIPTION_DELAY))),
                Passage::Bytes(bytes.to_vec()),
            ]
        })
    }
}

fn follow(reader: &mut Option<FrameReader>, bytes: &[u8], mut visit: impl FnMut(Frame<'_>)) {
    reader.take_if(|reader| {
        let read = reader.read(bytes, |frame, _| {
            visit(frame);
            Ok(())
        });
        read.is_err()
    });
}

/// Reads the response to a restore request.
fn chunk_subject(response: &Message<'_>) -> Option<String> {
    if !response
        .payload
        .starts_with(br#"{"type":"io.nats.jetstream.api.v1.stream_restore_response""#)
    {
        return None;
    }
    let fields: Value = serde_json::from_slice(response.payload).ok()?;
    fields["deliver_subject"]
        .as_str()
        .filter(|subject| !subject.is_empty())
        .map(str::to_owned)
}

impl Conversation {
    fn log_in(&mut self, json: &[u8]) {
        let login: Value = serde_json::from_slice(json).unwrap_or_default();
        let account = if login["user"] == self.system_user {
            Account::System
        } else {
            Account::Streams
        };
        match self
            .access
            .users()
            .find(|user| login["user"] == user.login().user)
        {
            Some(user) if user.is_scoped => self.clues.add(Clue::ScopedUser {
                name: user.name.clone(),
            }),
            Some(user) => self.user.clone_from(&user.name),
            None if login["user"].is_string() && self.access.has_permissions(&account) => {
                self.clues.add(Clue::DrillUser)
            }
            None => {}
        }
    }

    fn send(&mut self, request: &Message<'_>) {
        if request.subject == self.chunk_subject.as_bytes() && !request.payload.is_empty() {
            self.chunk_reply = request.reply.unwrap_or_default().to_vec();
        } else if memmem::find(request.subject, b".API.STREAM.SNAPSHOT.").is_some()
            && serde_json::from_slice::<Value>(request.payload)
                .is_ok_and(|options| options["no_consumers"] == true)
        {
            self.clues.add(Clue::WithoutConsumers);
        }
    }

    fn receive(&self, frame: Frame<'_>) {
        if let Frame::Error(text) = frame
            && let Some(denial) = parse_denial(text).filter(|denial| !is_optional(denial))
        {
            self.clues.add(Clue::Denied {
                user: self.user.clone(),
                denial,
            });
        } else if let Frame::Message(response) = frame
            && response.has_no_responders()
            && response.subject == self.chunk_reply
        {
            self.clues.add(Clue::ChunkWithoutResponders);
        }
    }
}

/// Tools ask who they are, and listen for publishers and advisories, but also work without that.
fn is_optional(denial: &Denial) -> bool {
    match denial {
        Denial::Publish(subject) => {
            subject == "$SYS.REQ.USER.INFO" || subject.starts_with("$SYS.REQ.ACCOUNT.PING.")
        }
        Denial::Subscribe(subject) => !subject.starts_with('_'),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_is_delayed_and_a_lost_chunk_is_noted() {
        let clues = Arc::default();
        let mut witness = Witness::new(&Arc::default(), &clues, "sys");
        let send_chunk = |witness: &mut Witness| {
            witness.client_sent(b"PUB chunks reply 1\r\nx\r\n");
            witness.intercept(
                Direction::Backward,
                b"HMSG reply 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n",
            )
        };
        assert!(send_chunk(&mut witness).is_none());
        assert_eq!(clues.take(), BTreeSet::new());

        let json = r#"{"type":"io.nats.jetstream.api.v1.stream_restore_response","deliver_subject":"chunks"}"#;
        let response = format!("MSG inbox 1 {}\r\n{json}\r\n", json.len());
        let passages = witness.intercept(Direction::Backward, response.as_bytes());
        assert!(
            matches!(passages.as_deref(), Some([Passage::Pause(_), Passage::Bytes(bytes)]) if bytes == response.as_bytes())
        );
        send_chunk(&mut witness);
        assert!(clues.take().contains(&Clue::ChunkWithoutResponders));
    }
}

//! The proxies between an application and its databases or other services.
//!
//! They know no protocol. A call begins with the first bytes of the client after a response.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use lifeboat_harness::{Cue, Direction, Passage, Tap, TappedProxies};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::recording::Recording;
use super::service_faults::{CallTreatment, Request};
use crate::history::{AppEvent, CallFate, DependencyCall};
use crate::spec::Dependency;

const CONNECTS_WITHIN: Duration = Duration::from_secs(5);
/// Many clients of HTTP raise no error for a status, so a failure has to be one.
const HTTP_FAILURE: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

pub(super) struct DependencyProxy {
    name: String,
    proxies: TappedProxies,
}

impl DependencyProxy {
    pub(super) async fn bind(
        dependency: &Dependency,
        recording: &Arc<Recording>,
    ) -> io::Result<Self> {
        let Dependency { name, address } = dependency;
        let connected = timeout(CONNECTS_WITHIN, TcpStream::connect(address)).await;
        let target = connected
            .map_err(io::Error::from)
            .flatten()
            .and_then(|socket| socket.peer_addr());
        let target = target.map_err(|error| {
            io::Error::other(format!(
                "cannot reach its dependency {name} at {address}: {error}; start that first"
            ))
        })?;
        let (dependency, recording) = (name.clone(), Arc::clone(recording));
        let proxies = TappedProxies::bind_before(target, move || {
            Box::new(Connection {
                dependency: dependency.clone(),
                instance: recording.instances.newest().unwrap_or_default(),
                recording: Arc::clone(&recording),
                is_requesting: false,
                is_http: false,
                has_failed: false,
                failure: Arc::default(),
            })
        });
        Ok(Self {
            name: name.clone(),
            proxies: proxies.await.map_err(io::Error::other)?,
        })
    }

    /// The variable that leads an application to it.
    pub(super) fn variable(&self) -> Option<(String, String)> {
        let address = self.proxies.addresses().first()?;
        Some((self.name.clone(), address.to_string()))
    }
}

struct Connection {
    dependency: String,
    instance: u32,
    recording: Arc<Recording>,
    is_requesting: bool,
    is_http: bool,
    has_failed: bool,
    failure: Arc<Notify>,
}

impl Connection {
    fn record(&self, fate: CallFate) {
        self.recording.record(AppEvent::Called(DependencyCall {
            instance: self.instance,
            dependency: self.dependency.clone(),
            fate,
        }));
    }
}

impl Tap for Connection {
    fn client_sent(&mut self, _bytes: &[u8]) {}

    fn client_receives(&mut self, _bytes: &[u8]) {}

    fn intercept(&mut self, direction: Direction, bytes: &[u8]) -> Option<Vec<Passage>> {
        let line = bytes.split(|byte| *byte == b'\r').next();
        self.is_http |= line.is_some_and(|line| line.ends_with(b" HTTP/1.1"));
        let was_requesting =
            std::mem::replace(&mut self.is_requesting, direction == Direction::Forward);
        let faults = &self.recording.service_faults;
        let treatment = match direction {
            Direction::Forward => faults.treat_request(&Request {
                bytes,
                is_new: !was_requesting,
                is_http: self.is_http,
            }),
            Direction::Backward => faults.treat_response(),
        };
        match treatment {
            CallTreatment::Pass => None,
            CallTreatment::Hold(end, fate) => {
                fate.into_iter().for_each(|fate| self.record(fate));
                Some(vec![Passage::Pause(end), Passage::Bytes(bytes.to_vec())])
            }
            CallTreatment::Fail => {
                self.record(CallFate::Failed);
                self.has_failed = true;
                self.failure.notify_one();
                Some(vec![Passage::Pause(Box::pin(std::future::pending()))])
            }
        }
    }

    fn disconnection(&mut self) -> Cue {
        let mut resets = self.recording.service_faults.resets();
        let failure = Arc::clone(&self.failure);
        Box::pin(async move {
            tokio::select! {
                _reset = resets.changed() => {}
                () = failure.notified() => {}
            }
        })
    }

    fn farewell(&mut self) -> &'static [u8] {
        if self.has_failed && self.is_http {
            HTTP_FAILURE
        } else {
            &[]
        }
    }
}

//! The proxies between an application and its databases or other services.
//!
//! A call begins with the first bytes of the client after a response.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use lifeboat_harness::{Cue, Direction, Passage, Tap, TappedProxies};
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::order_calls::Conversation;
use super::recording::Recording;
use super::service_faults::CallTreatment;
use crate::history::{AppEvent, CallFate, DependencyCall};
use lifeboat_spec::internal::Dependency;

const CONNECTS_WITHIN: Duration = Duration::from_secs(5);

pub(super) struct DependencyProxy {
    pub(super) name: String,
    /// What the application gets in place of the dependency's host.
    host: String,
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
                conversation: Conversation::new(dependency.clone()),
                instance: recording.instances.newest().unwrap_or_default(),
                recording: Arc::clone(&recording),
                has_failed: false,
                failure: Arc::default(),
            })
        });
        Ok(Self {
            name: name.clone(),
            host: host_of_proxy(address).await,
            proxies: proxies.await.map_err(io::Error::other)?,
        })
    }

    /// The variable that leads an application to it.
    pub(super) fn variable(&self) -> Option<(String, String)> {
        let address = self.proxies.addresses().first()?;
        Some((
            self.name.clone(),
            format!("{}:{}", self.host, address.port()),
        ))
    }
}

/// A client checks the certificate against the host that it was given. So a name stays if it leads to the proxy too.
async fn host_of_proxy(address: &str) -> String {
    let resolved = timeout(CONNECTS_WITHIN, lookup_host(address)).await;
    let mut addresses = resolved.into_iter().flatten().flatten();
    match address.rsplit_once(':') {
        Some((host, _)) if addresses.any(|address| address.ip() == Ipv4Addr::LOCALHOST) => {
            host.to_owned()
        }
        Some(_) | None => Ipv4Addr::LOCALHOST.to_string(),
    }
}

struct Connection {
    conversation: Conversation,
    instance: u32,
    recording: Arc<Recording>,
    has_failed: bool,
    failure: Arc<Notify>,
}

impl Connection {
    fn close(&self, fate: CallFate) -> Vec<Passage> {
        self.record(fate);
        self.failure.notify_one();
        vec![Passage::Pause(Box::pin(std::future::pending()))]
    }

    fn record(&self, fate: CallFate) {
        self.recording.record(AppEvent::Called(DependencyCall {
            instance: self.instance,
            dependency: self.conversation.dependency.clone(),
            fate,
            words: self.conversation.words(),
        }));
    }
}

impl Tap for Connection {
    fn client_sent(&mut self, _bytes: &[u8]) {}

    fn client_receives(&mut self, _bytes: &[u8]) {}

    fn intercept(&mut self, direction: Direction, bytes: &[u8]) -> Option<Vec<Passage>> {
        let faults = &self.recording.service_faults;
        let treatment = match direction {
            Direction::Forward => faults.treat_request(&mut self.conversation, bytes),
            Direction::Backward => faults.treat_response(&mut self.conversation, bytes),
        };
        match treatment {
            CallTreatment::Pass => None,
            CallTreatment::Hold(end, fate) => {
                fate.into_iter().for_each(|fate| self.record(fate));
                Some(vec![Passage::Pause(end), Passage::Bytes(bytes.to_vec())])
            }
            CallTreatment::Fail => {
                self.has_failed = true;
                Some(self.close(CallFate::Failed))
            }
            CallTreatment::LoseResponse => Some(self.close(CallFate::ResponseLost)),
        }
    }

    fn disconnection(&mut self) -> Cue {
        let faults = &self.recording.service_faults;
        let reset = faults.disconnection(self.conversation.dependency.clone());
        let failure = Arc::clone(&self.failure);
        Box::pin(async move {
            tokio::select! {
                () = reset => {}
                () = failure.notified() => {}
            }
        })
    }

    fn farewell(&mut self) -> &'static [u8] {
        if self.has_failed {
            self.conversation.reader.failure()
        } else {
            &[]
        }
    }
}

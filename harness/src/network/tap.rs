//! The observer of a connection.

use std::pin::Pin;

use super::login::LoginProblem;

/// A future that ends when something is due.
pub type Cue = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A direction of a connection through a proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// To the target.
    Forward,
    /// From the target.
    Backward,
}

/// What a proxy does next in one direction.
pub enum Passage {
    /// Forwards these bytes.
    Bytes(Vec<u8>),
    /// Holds back all later bytes.
    Pause(Cue),
}

/// Observes the bytes of one connection through [`TappedProxies`](crate::TappedProxies), in arbitrary pieces. It is dropped
/// when the connection ends. Its methods delay the connection, so they must not wait.
pub trait Tap: Send {
    /// The client has sent bytes. The server has not received them yet.
    fn client_sent(&mut self, bytes: &[u8]);
    /// The client is about to receive bytes. Faults of the network have been applied already.
    fn client_receives(&mut self, bytes: &[u8]);
    /// A [`ProxyLogin`](crate::ProxyLogin) could not log the client in.
    fn login_failed(&mut self, _problem: &LoginProblem) {}
    /// Returns what passes instead of these bytes, after `client_sent` and before `client_receives`. With `None`, they pass unchanged.
    fn intercept(&mut self, _direction: Direction, _bytes: &[u8]) -> Option<Vec<Passage>> {
        None
    }
    /// When a new connection may reach its server.
    fn admission(&mut self) -> Cue {
        Box::pin(std::future::ready(()))
    }
    /// When the proxy has to close the connection.
    fn disconnection(&mut self) -> Cue {
        Box::pin(std::future::pending())
    }
    /// The last bytes that the client receives at such a disconnection.
    fn farewell(&mut self) -> &'static [u8] {
        &[]
    }
}

//! The observer of a connection.

use crate::login::LoginProblem;

/// Observes the bytes of one connection through [`TappedProxies`](crate::TappedProxies), in arbitrary pieces. It is dropped
/// when the connection ends. Its methods delay the connection, so they must not wait.
pub trait Tap: Send {
    /// The client has sent bytes. The server has not received them yet.
    fn client_sent(&mut self, bytes: &[u8]);
    /// The client is about to receive bytes. Faults of the network have been applied already.
    fn client_receives(&mut self, bytes: &[u8]);
    /// A [`ProxyLogin`](crate::ProxyLogin) could not log the client in.
    fn login_failed(&mut self, _problem: &LoginProblem) {}
}

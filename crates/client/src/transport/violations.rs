//! Violations of permissions and of the limit of subscriptions. The server reports them separately from the request, which never gets a response.

use async_nats::{Event, ServerError};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, watch};

use crate::error::RequestError;

/// The number of violations that are buffered for each request. The client library buffers as many.
pub(crate) const CAPACITY: usize = 128;

/// `ErrTooManySubs` in `errors.go`.
const TOO_MANY_SUBSCRIPTIONS: &str = "maximum subscriptions exceeded";

/// The violations that were reported on a connection.
#[derive(Debug, Clone)]
pub(crate) struct Violations {
    publishes: broadcast::Sender<String>,
    /// The subscription for the replies to all requests, if the server denied it. It stays denied.
    replies: watch::Sender<Option<String>>,
    /// The last other subscription that the server has denied.
    subscription: watch::Sender<Option<String>>,
    /// The number of subscriptions that have exceeded the limit.
    rejections: watch::Sender<usize>,
    inbox_prefix: String,
}

impl Violations {
    pub(crate) fn new(inbox_prefix: &str) -> Self {
        Self {
            publishes: broadcast::Sender::new(CAPACITY),
            replies: watch::Sender::default(),
            subscription: watch::Sender::default(),
            rejections: watch::Sender::default(),
            inbox_prefix: format!("{inbox_prefix}."),
        }
    }

    pub(crate) fn record(&self, event: &Event) {
        let Event::ServerError(ServerError::Other(text)) = event else {
            return;
        };
        if text.eq_ignore_ascii_case(TOO_MANY_SUBSCRIPTIONS) {
            self.rejections.send_modify(|count| *count += 1);
        }
        match parse(text) {
            Some(("Publish", subject)) => {
                // Without a request in progress there are no receivers.
                let _received = self.publishes.send(subject.to_owned());
            }
            Some(("Subscription", subject))
                if subject.starts_with(&self.inbox_prefix) && subject.ends_with(".*") =>
            {
                self.replies.send_replace(Some(subject.to_owned()));
            }
            Some(("Subscription", subject)) => {
                self.subscription.send_replace(Some(subject.to_owned()));
            }
            _ => {}
        }
    }

    /// Returns a receiver of the subjects to which publishing is denied from now on.
    pub(crate) fn denied_publishes(&self) -> broadcast::Receiver<String> {
        self.publishes.subscribe()
    }

    pub(crate) fn rejected_subscriptions(&self) -> watch::Receiver<usize> {
        self.rejections.subscribe()
    }

    pub(crate) async fn wait_denied_subscription(&self, subject: &str) {
        let mut denied = self.subscription.subscribe();
        // The sender lives as long as `self`.
        let _is_denied = denied
            .wait_for(|denied| denied.as_deref() == Some(subject))
            .await
            .is_ok();
    }

    /// Waits until the server denies publishing to a relevant subject, or subscribing to replies. Includes
    /// violations that are reported between this call and the first poll of the future.
    pub(crate) fn wait_violation(
        &self,
        is_relevant: impl Fn(&str) -> bool,
    ) -> impl Future<Output = RequestError> {
        let mut publishes = self.publishes.subscribe();
        let mut replies = self.replies.subscribe();
        async move {
            let publish = async {
                loop {
                    match publishes.recv().await {
                        Ok(subject) if is_relevant(&subject) => return subject,
                        Ok(_) | Err(RecvError::Lagged(_)) => {}
                        Err(RecvError::Closed) => std::future::pending().await,
                    }
                }
            };
            tokio::select! {
                subject = publish => RequestError::PublishDenied(subject),
                Ok(subject) = replies.wait_for(Option::is_some) => {
                    RequestError::RepliesDenied(subject.clone().unwrap_or_default())
                }
            }
        }
    }
}

/// Returns the action and the subject in `Permissions Violation for Publish to "orders.new"`.
pub(crate) fn parse(text: &str) -> Option<(&str, &str)> {
    let violation = text.strip_prefix("Permissions Violation for ")?;
    let (action, rest) = violation.split_once(" to \"")?;
    let (subject, _) = rest.split_once('"')?;
    Some((action, subject))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_subject_of_a_violation() {
        for (text, expected) in [
            (
                r#"Permissions Violation for Publish to "a.b""#,
                Some(("Publish", "a.b")),
            ),
            (
                r#"Permissions Violation for Subscription to "a.*" using queue "q""#,
                Some(("Subscription", "a.*")),
            ),
            ("maximum subscriptions exceeded", None),
        ] {
            assert_eq!(parse(text), expected, "{text}");
        }
    }
}

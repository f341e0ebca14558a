//! Plays drawn operations on a server that the caller owns, for tests with an oracle of their own.

use std::io;

use lifeboat_harness::Cluster;
use semver::Version;
use serde_json::Value;

use crate::Result;
use crate::answer::Answer;
use crate::client::{Client, Request};
use crate::draw::Generator;
use crate::leftovers::StreamDirectories;
use crate::operation::Operation;
use crate::server::own_address;
use crate::session::Session;
use crate::side::Conditions;

pub struct Player {
    session: Session,
    directories: StreamDirectories,
}

/// Returns the sequence of a seed, with all features that this version has.
pub fn draw(version: Version, seed: u64) -> Vec<Operation> {
    let generator = Generator {
        oldest: version,
        interrupts: false,
        templates: [].into(),
    };
    generator.draw(seed)
}

impl Player {
    /// The operations concern the stream with this name, on the first server.
    pub async fn connect(cluster: &Cluster, stream: &'static str) -> Result<Self> {
        let client = Client::connect(own_address(cluster).await?, cluster.credentials()).await?;
        Ok(Self {
            session: Session::new(client, Conditions::default()).of_stream(stream),
            directories: StreamDirectories::of(cluster).await?,
        })
    }

    /// Also returns the requests that were sent.
    pub async fn perform(&mut self, operation: &Operation) -> io::Result<(Answer, Vec<Request>)> {
        self.session.perform(operation).await?;
        let mut answer = self.session.take_answer();
        let requests = std::mem::take(&mut answer.requests);
        Ok((answer, requests))
    }

    /// Sends a request such as `STREAM.INFO.S`, and returns the whole response.
    pub async fn call(&mut self, call: &str, body: Value) -> io::Result<Value> {
        self.session.look_up(call, body).await
    }

    /// Deletes the stream with its consumers, and leaves its copy alone.
    pub async fn delete_stream(&mut self) -> io::Result<()> {
        self.session.delete_stream().await
    }

    /// Returns `false` if the server keeps files, and so can't be used for another sequence.
    pub async fn finish(mut self) -> bool {
        self.session.delete_streams().await.is_ok() && self.directories.wait_until_empty().await
    }
}

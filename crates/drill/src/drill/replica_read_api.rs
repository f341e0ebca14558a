//! Reads replicas through the API, where their disks can't be compared: the leader's messages, and the counters of the other
//! replicas.

use futures_util::StreamExt as _;

use crate::environment::DrillContext;
use crate::history::Event;
use lifeboat_client::internal::read_messages;

/// Reads the replicas of a stream from the running servers.
pub(super) async fn read(context: &DrillContext<'_>, name: &str, nodes: &[String]) {
    let leader = match context.members(name).await {
        Ok(members) => members.leader,
        Err(error) => {
            context.note(format!(
                "the leader of {name} is unknown: {}",
                error.reason()
            ));
            None
        }
    };
    for node in nodes {
        let outcome = if Some(node) == leader.as_ref() {
            read_leader(context, name, node).await
        } else {
            read_counters(context, name, node).await
        };
        if let Err(reason) = outcome {
            context.record(Event::ReplicaUnreadable {
                stream: name.to_owned(),
                node: node.clone(),
                reason,
            });
        }
    }
}

async fn read_leader(context: &DrillContext<'_>, stream: &str, node: &str) -> Result<(), String> {
    let connection = context.connection_to(stream).await;
    let connection = connection.map_err(|error| error.reason().to_owned())?;
    let stored = connection.stored_sequences(stream).await;
    let stored = stored.map_err(|error| error.to_string())?;
    let mut messages = Box::pin(read_messages(&connection, stream, stored.iter()));
    let mut count = 0;
    while let Some(message) = messages.next().await {
        let message = match message {
            // It expired meanwhile.
            Err(error) if error.is_message_not_found() => continue,
            message => message.map_err(|error| error.to_string())?,
        };
        count += 1;
        context.record(Event::ReplicaMessage {
            stream: stream.to_owned(),
            node: node.to_owned(),
            message: message.fingerprint(),
        });
    }
    let members = context.cluster().stream_members(stream).await;
    let members = members.map_err(|error| error.to_string())?;
    if members.leader.as_deref() != Some(node) {
        return Err(String::from("it lost the leadership while it was read"));
    }
    context.record(Event::ReplicaRead {
        stream: stream.to_owned(),
        node: node.to_owned(),
        messages: count,
        defects: Vec::new(),
    });
    Ok(())
}

async fn read_counters(context: &DrillContext<'_>, stream: &str, node: &str) -> Result<(), String> {
    let monitor = context.cluster().node(node).monitor();
    let monitor = monitor.map_err(|error| error.to_string())?;
    let view = monitor.jetstream().await;
    let view = view.map_err(|error| error.to_string())?;
    let account = &context.cluster().stream_credentials(stream).account;
    let own = view.stream(account, stream);
    let own = own.ok_or_else(|| String::from("its server does not report the stream"))?;
    context.record(Event::ReplicaReported {
        stream: stream.to_owned(),
        node: node.to_owned(),
        messages: own.messages,
        first_sequence: own.first_seq,
        last_sequence: own.last_seq,
    });
    Ok(())
}

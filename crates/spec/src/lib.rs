//! The parts of a scenario file except its steps: clusters, streams, workload and expectations. Steps check the
//! names they use against the `Scope`.

mod access;
mod at;
mod client_fault;
mod cluster;
mod cluster_plan;
mod config_file;
mod definitions;
mod diagnostic;
mod existing_stream;
mod expect;
mod message_form;
mod node_selector;
mod notation;
mod order_template;
mod programs;
mod release;
mod scope;
mod setup;
mod stream;
mod stream_config;
mod stream_expect;
mod values;
mod workers;
mod workload;

#[doc(hidden)]
pub mod internal;

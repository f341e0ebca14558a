//! The parts of a scenario file except its steps: clusters, streams, workload and expectations. Steps check the
//! names they use against the `Scope`.

mod access;
mod app;
mod at;
mod client_fault;
mod cluster;
mod cluster_plan;
mod command;
mod config_file;
mod confinement;
mod contexts;
mod definitions;
mod dependency;
mod diagnostic;
mod existing_stream;
mod expect;
mod message_form;
mod node_selector;
mod notation;
mod order_template;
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

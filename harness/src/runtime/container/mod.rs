//! Runs nodes as containers on a private network, each with its own volume.
//!
//! The container engine can run on another machine. Files are transferred as archives through its API, and nodes
//! are reached at the addresses that it reports. If the engine runs on this machine, servers connect through
//! proxies, as local processes do, so that network faults can be injected. Otherwise, they connect directly.
//!
//! testcontainers creates the containers. Signals, networks, volumes and limits use its bollard client directly.

mod archive;
mod client;
mod context;
mod disk;
mod engine;
mod host;
mod image;
mod image_binary;
mod launch;
mod network;
mod node;
mod ownership;
mod volume;
mod watchdog;

pub use engine::ContainerEngine;
pub(crate) use host::ContainerHost;
pub(super) use host::check_capability;
pub(crate) use image::check_config;
pub use image::identify_image;
pub use image_binary::copy_server_of_image;

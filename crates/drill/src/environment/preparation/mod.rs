//! What a drill needs before its servers start: its settings, binaries and server configurations.

pub(super) mod access_files;
pub(super) mod config_check;
pub(super) mod server_config;
pub(super) mod servers;
pub(super) mod settings;

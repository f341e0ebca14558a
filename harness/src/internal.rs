//! What the other crates of Lifeboat use. It can change in any release.

pub use super::network::login::UserDirectory;
pub use super::processes::descriptors::close_other_descriptors;
pub use super::processes::process_group::ProcessGroup;
pub use super::users::extra_user::ExtraUser;
pub use crate::observed::{PrivateDirectory, credentials, find_panic, monitor_at, new_password};
pub use crate::server_config::read_config;

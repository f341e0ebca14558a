//! What the other crates of Lifeboat use. It can change in any release.

pub use crate::descriptors::close_other_descriptors;
pub use crate::extra_user::ExtraUser;
pub use crate::login::UserDirectory;
pub use crate::observed::{PrivateDirectory, credentials, find_panic, monitor_at, new_password};
pub use crate::process_group::ProcessGroup;
pub use crate::server_config::read_config;

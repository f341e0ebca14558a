//! What the other crates of Lifeboat use. It can change in any release.

pub mod audit {
    pub use crate::audit::*;
}

pub mod backup {
    pub use crate::backup::internal::*;
}

pub mod config_files {
    pub use crate::config_files::*;
}

pub mod system {
    pub use crate::system::*;
}

pub mod triage {
    pub use crate::triage::*;
}

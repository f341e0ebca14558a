//! What the other crates of Lifeboat use. It can change in any release.

pub mod compat {
    pub use crate::compat::*;
}

pub mod explore {
    pub use crate::explore::*;
}

pub mod lab {
    pub use crate::lab::*;
}

pub mod matrix {
    pub use crate::matrix::*;
}

pub mod qualify {
    pub use crate::qualify::*;
}

pub mod scenario {
    pub use crate::scenario::*;
}

pub mod scheduler {
    pub use crate::scheduler::*;
}

pub mod service {
    pub use crate::service::*;
}

//! What the other crates of Lifeboat use. It can change in any release.

pub mod backup {
    pub use crate::backup::internal::*;
}

pub mod system {
    pub use crate::system::*;
}

pub mod continuity {
    pub use crate::continuity::*;
}

pub mod copies {
    pub use crate::copies::*;
}

pub mod links {
    pub use crate::links::*;
}

pub mod losses {
    pub use crate::losses::*;
}

pub mod survey {
    pub use crate::survey::*;
}

pub mod family {
    pub use crate::backup::family::*;
}

pub mod newer {
    pub use crate::backup::newer::*;
}

pub mod preservation {
    pub use crate::backup::preservation::*;
}

pub mod undo {
    pub use crate::backup::undo::*;
}

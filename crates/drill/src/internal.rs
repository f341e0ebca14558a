//! What the other crates of Lifeboat use. It can change in any release.

pub mod artifacts {
    pub use crate::artifacts::*;
}

pub mod compat {
    pub use crate::compat::*;
}

pub mod drill {
    pub use crate::drill::*;
}

pub mod environment {
    pub use crate::environment::*;
}

pub mod model {
    pub use crate::model::*;
}

pub mod restore_test {
    pub use crate::restore_test::*;
}

pub mod scenario {
    pub use crate::scenario::*;
}

pub mod steps {
    pub use crate::steps::*;
}

pub mod summary {
    pub use crate::summary::*;
}

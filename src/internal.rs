//! What the tests of Lifeboat use. It can change in any release.

pub mod cli {
    pub use crate::cli::*;
}

pub mod exit {
    pub use crate::exit::*;
}

pub mod html_report {
    pub use crate::html_report::*;
}

pub mod report {
    pub use crate::report::*;
}

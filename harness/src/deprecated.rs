//! The names of release 1b3dcf3, as deprecated aliases. No other module contains an old name.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::binary::ServerBinary;
use crate::builder::ClusterBuilder;
use crate::capability::Capability;
use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::node::Node;
use crate::partition::NetworkPath;
use crate::runtime::Runtime;
use crate::runtime::store_area::StoreArea;
use crate::wait::{FromTimedOut, TimedOut};

#[doc(hidden)]
#[deprecated = "use `NetworkPath`"]
pub type Between<'a> = NetworkPath<'a>;

#[doc(hidden)]
#[deprecated = "use `Capability`"]
pub type Fault = Capability;

/// Defines methods that call their replacement, and constants for variants without fields.
macro_rules! renamed {
    ($type:ty: $($old:ident => $new:ident($($name:ident: $argument:ty),*) -> $result:ty;)*) => {
        #[doc(hidden)]
        impl $type {$(
            #[deprecated = concat!("use `", stringify!($new), "`")]
            pub fn $old($($name: $argument),*) -> $result {
                Self::$new($($name),*)
            }
        )*}
    };
    ($type:ty: $($old:ident => $new:ident),*) => {
        #[doc(hidden)]
        #[expect(non_upper_case_globals, reason = "they were variants")]
        impl $type {$(
            #[deprecated = concat!("use `", stringify!($new), "`")]
            pub const $old: Self = Self::$new;
        )*}
    };
}

renamed! { Capability: OtherServer => MixedVersions }

renamed! { Cluster:
    check_possible => check_capability(self: &Self, fault: Capability) -> Result<()>;
    copy_evidence => copy_artifacts(self: &Self, directory: &Path) -> impl Future<Output = Result<()>>;
    ended_by_themselves => unexpected_exits(self: &Self) -> impl Future<Output = Result<Vec<Error>>>;
    urls_to_ask => reachable_urls(self: &Self) -> Vec<String>;
}

renamed! { ClusterBuilder:
    found => server_binary(self: Self, server: ServerBinary) -> Self;
    needs => require(self: Self, faults: impl IntoIterator<Item = Capability>) -> Self;
    ready_within => start_timeout(self: Self, limit: Duration) -> Self;
    reserve => storage_limits(self: Self, disk_bytes: u64, memory_bytes: u64) -> Self;
    scratch_root => temp_dir(self: Self, root: impl Into<PathBuf>) -> Self;
}

renamed! { NetworkPath<'_>:
    cut => partition(self: &Self) -> impl Future<Output = Result<()>>;
    cut_one_way => partition_one_way(self: &Self) -> impl Future<Output = Result<()>>;
    delay => set_latency(self: &Self, by: Duration) -> impl Future<Output = Result<()>>;
}

renamed! { Node<'_>:
    put_store => replace_store(self: &Self, area: &StoreArea, from: &Path) -> impl Future<Output = Result<()>>;
    wait_ended => wait_exit(self: &Self, within: Duration) -> impl Future<Output = Result<String>>;
}

renamed! { Runtime:
    check_possible => check_capability(self: Self, fault: Capability) -> Result<()>;
}

#[doc(hidden)]
impl ClusterBuilder {
    #[deprecated = "use `accounts`"]
    #[must_use]
    pub fn account(self, account: impl Into<String>) -> Self {
        self.accounts([account])
    }
}

#[doc(hidden)]
impl FromTimedOut for Error {
    fn from_timed_out(what: String, timed_out: TimedOut) -> Self {
        Self::timed_out(what, timed_out)
    }
}

//! The changes that steps make to a release.

use lifeboat_spec::internal::ChartSpec;

#[cfg_attr(
    not(feature = "kubernetes"),
    expect(dead_code, reason = "only a release reads it")
)]
pub(crate) enum Operation {
    Delete { volumes: bool },
    Kill,
    Scale(usize),
    Restart,
    Upgrade(ChartSpec),
}

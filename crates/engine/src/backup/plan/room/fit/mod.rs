//! The calculation of room. No function here sends a request.
//!
//! A plan asks twice. The forms of the uploads come first, because the rest of a stream's plan depends on its form. The limits
//! come last, because they count only the streams that have no other obstacle.

mod account;
mod capacity;
mod demand;
mod limits;
mod placement_order;
mod servers;
#[cfg(test)]
mod tests;
mod uploads;

pub(super) use account::{Excess, Resource};
pub(crate) use account::{tier_name, tier_of};
pub(super) use capacity::{Answer, Capacity, MAX_REPLICAS, Probe, Probed, Servers};
pub(super) use demand::{Demand, Footprint, Occupant};
pub(super) use limits::{
    Amount, Limit, Measure, Shortage, find_account_excesses, find_system_shortage, fit_limits,
};
pub(super) use servers::Doubt;
pub(super) use uploads::{Choice, Fit, Upload, arrange, fit_uploads, fit_way_back};

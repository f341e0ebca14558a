//! What Lifeboat builds from drills: labs, matrices, explorations, qualifications and the drills of a service.
//!
//! It has no API: it serves the command line.

mod compat;
mod explore;
mod lab;
mod matrix;
mod qualify;
mod scenario;
mod scheduler;
mod service;

#[doc(hidden)]
pub mod internal;

//! Tests the model of continuity against a simulated stream, and the simulated stream against real servers.

mod replay;
mod schedule;
mod simulation;
mod stream;
mod views;

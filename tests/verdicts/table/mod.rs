//! The cases, by the kind of runbook.

mod accounts;
mod applications;
mod causes;
mod hidden_losses;
mod outside_changes;
mod repeated_restores;
mod runbooks;
mod stores;
mod subjects;

//! Drills judge runbooks correctly: right ones pass, and wrong ones fail with their cause.

mod hidden_losses;
mod recoveries;
mod runbooks;
mod script_steps;
mod total_loss;

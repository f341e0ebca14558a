//! Creates and changes the streams and consumers of a drill, and records that.

mod client_streams;
pub(super) mod consumer_requests;
mod initial_data;
mod leadership;
pub(super) mod refusal;
pub(super) mod stream_creation;
pub(super) mod stream_update;

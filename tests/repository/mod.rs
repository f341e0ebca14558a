//! Tests of repositories, through the command line and with real servers. Those in `s3` use a real S3 server.

mod background;
mod batches;
mod context;
mod faults;
mod incidents;
mod lookalikes;
mod outages;
mod partitions;
mod points;
mod recipients;
mod s3;

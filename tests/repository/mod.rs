//! Tests of repositories, through the command line and with real servers. Those in `needs_s3` use a real S3 server.

mod background;
mod context;
mod credentials;
mod faults;
mod healing;
mod incidents;
mod large_parts;
mod leader_reads;
mod lookalikes;
mod names;
mod needs_s3;
mod outages;
mod partitions;
mod points;
mod recipients;
mod resets;
mod salvage;

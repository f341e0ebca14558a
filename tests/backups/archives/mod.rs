//! Tests of the archive formats with real servers of every version series.

mod directories;
mod matrix;
mod offline;
mod other_tools;
mod staged;
mod streams;
mod verified;

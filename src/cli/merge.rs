//! `lifeboat merge` and `lifeboat maintain merge`: their arguments.

use std::path::PathBuf;

use clap::Args;

use super::TableArgs;

pub(super) const MERGE_HELP: &str = "\
Example:
  lifeboat drill matrix --partition 1/2 --out part-1
  lifeboat drill matrix --partition 2/2 --out part-2
  lifeboat merge part-1 part-2 --out all

Exit codes:
    0  all partitions are complete, and every result is as expected
    1  unexpected error
    2  invalid arguments: a partition is repeated, or from another matrix
   10  a drill had an unexpected result
   11  a partition is missing or unfinished, or a drill was skipped or
       inconclusive
   13  a partition is damaged
   16  unsupported format, such as that of a newer release";

#[derive(Debug, Args)]
pub(crate) struct Merge {
    /// Directories of `drill matrix`
    #[arg(required = true)]
    pub directories: Vec<PathBuf>,
    /// Write matrix.json, matrix.md and junit.xml to this directory
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Add the runs to a file of recorded results; a missing file is created
    #[arg(long, value_name = "FILE")]
    pub record: Option<PathBuf>,
    #[command(flatten)]
    pub table: TableArgs,
}

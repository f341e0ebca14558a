//! Arguments of `lifeboat report`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
#[command(after_help = "\
Exit codes:
    0  the report was written; its path is printed
    1  unexpected error
    2  no such artifacts, an invalid file in them, or the report can't be written")]
pub(crate) struct Report {
    /// Directory of a drill, a restore test, a matrix or an exploration, or the file of a matrix or of recorded results
    #[arg(value_name = "DIR|FILE")]
    pub artifacts: PathBuf,
    /// Output file, or `-` for standard output [default: report.html in the directory, or next to the file]
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

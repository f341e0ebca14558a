//! Reports, as HTML and as text.

mod html;
mod needs_browser;
mod snapshots;
mod text;
mod transcripts;

//! HTML reports.

mod html;
mod needs_browser;

//! HTML reports.

mod browser;
mod html;

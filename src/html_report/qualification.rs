//! The report of the qualification of an upgrade.

use maud::html;

use super::document::{Document, badge};
use crate::qualify::Qualification;
use crate::report::qualification::{answer, paragraphs};

pub(crate) fn qualification_html(qualification: &Qualification) -> String {
    let title = format!("nats-server {} to {}", qualification.from, qualification.to);
    let answer = answer(qualification);
    let document = Document {
        title: &title,
        summary: &answer,
        head: html! {
            p .kind { "Lifeboat qualification" }
            h1 { (title) }
            p .result { (badge(qualification.result())) " " (answer) }
        },
        body: html! {
            @for paragraph in paragraphs(qualification) {
                h3 { (paragraph.title) }
                @for line in &paragraph.lines { p .detail { (line) } }
            }
        },
        script: None,
        source: None,
    };
    document.render().into_string()
}

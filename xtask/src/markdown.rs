//! Tables and code in Markdown.

pub(crate) fn code(text: &str) -> String {
    format!("`{text}`")
}

pub(crate) fn table<Row>(header: &[&str], rows: impl Iterator<Item = Row>) -> String
where
    Row: AsRef<[String]>,
{
    let rule = "---|".repeat(header.len());
    let mut text = format!("| {} |\n|{rule}\n", header.join(" | "));
    for row in rows {
        let cells = row.as_ref().iter().map(|cell| cell.replace('|', "\\|"));
        text.extend(["| ", &cells.collect::<Vec<_>>().join(" | "), " |\n"]);
    }
    text
}

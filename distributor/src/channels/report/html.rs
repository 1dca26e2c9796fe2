//! An outline as a page for mail programs. Many of them drop style sheets and know no grids, so it has tables and inline styles.

use super::blocks::{Block, Cell, Section, Tone};
use super::outline::Outline;
use crate::channels::readable::{escaped, one_line};

// The dashboard's colours.
const PAGE: &str = "#f3f5f9";
const LINE: &str = "#dde3ec";
const TEXT: &str = "#142033";
const MUTED: &str = "#5a677c";
const ACCENT: &str = "#1d4ed8";
const FONT: &str = "font-family:system-ui,-apple-system,'Segoe UI',Roboto,Arial,sans-serif";
/// As many as fit a phone.
const FIGURES_PER_ROW: usize = 3;

pub(super) fn render(outline: &Outline) -> String {
    let (subject, title) = (shown(&outline.subject()), shown(&outline.title));
    let subtitle = shown(&outline.subtitle().unwrap_or_default());
    let warnings: String = outline.warnings.iter().map(|text| warning(text)).collect();
    let sections: String = outline.sections.iter().map(section).collect();
    format!(
        r#"<!DOCTYPE html>
<html lang="en">
<head><meta charset="utf-8"><meta name="viewport" content="width=device-width,initial-scale=1"><title>{subject}</title></head>
<body style="margin:0;padding:16px 8px;background:{PAGE}">
<div style="max-width:600px;margin:0 auto;padding:20px 16px;background:#fff;border-top:4px solid {ACCENT};border-radius:8px;color:{TEXT};{FONT};font-size:14px;line-height:1.4;overflow-wrap:break-word">
<div style="color:{ACCENT};font-size:13px;font-weight:600">DroneDispatch</div>
<h1 style="margin:2px 0;font-size:24px;line-height:1.2">{title}</h1>
<p style="margin:0 0 16px;color:{MUTED}">{subtitle}</p>
{warnings}{sections}</div>
</body>
</html>
"#
    )
}

fn shown(text: &str) -> String {
    escaped(&one_line(text))
}

fn colour(tone: Tone) -> &'static str {
    match tone {
        Tone::Plain => TEXT,
        Tone::Good => "#126a33",
        Tone::Warning => "#9a4506",
        Tone::Bad => "#b91c1c",
    }
}

fn warning(text: &str) -> String {
    let (colour, text) = (colour(Tone::Warning), shown(text));
    format!(
        "<p style=\"margin:8px 0;padding:8px 12px;background:#fff7ed;border-radius:6px;color:{colour}\">{text}</p>\n"
    )
}

fn section(section: &Section) -> String {
    let heading = match section.heading {
        "" => String::new(),
        heading => format!("<h2 style=\"margin:24px 0 8px;font-size:16px\">{heading}</h2>\n"),
    };
    let block = match &section.block {
        Block::Figures(cells) => figures(cells),
        Block::Table { rows, .. } if rows.is_empty() => String::new(),
        Block::Table { columns, rows } => table(columns, rows),
    };
    let note = |note: &String| format!("<p style=\"margin:8px 0 0;color:{MUTED}\">{}</p>\n", shown(note));
    heading + &block + &section.note.as_ref().map(note).unwrap_or_default()
}

fn figures(figures: &[Cell]) -> String {
    let tile = |figure: &Cell| {
        let (colour, text, label) = (colour(figure.tone), shown(&figure.text), detail(figure));
        format!(
            "<td style=\"padding:10px 4px;background:{PAGE};border-radius:6px;text-align:center\">\
             <div style=\"font-size:22px;font-weight:700;color:{colour}\">{text}</div>{label}</td>"
        )
    };
    let row = |row: &[Cell]| {
        let (tiles, empty): (String, _) =
            (row.iter().map(tile).collect(), "<td></td>".repeat(FIGURES_PER_ROW - row.len()));
        format!("<tr>{tiles}{empty}</tr>\n")
    };
    let rows: String = figures.chunks(FIGURES_PER_ROW).map(row).collect();
    format!(
        "<table role=\"presentation\" width=\"100%\" cellspacing=\"4\" style=\"table-layout:fixed\">\n{rows}</table>\n"
    )
}

fn table(columns: &[&str], rows: &[Vec<Cell>]) -> String {
    // With fixed widths, a long word wraps instead of widening the page.
    let first_width = if columns.len() > 2 { "42%" } else { "50%" };
    let header = |(index, name): (usize, &&str)| {
        let width = if index == 0 { first_width } else { "auto" };
        format!("<th scope=\"col\" align=\"left\" style=\"width:{width};color:{MUTED};font-size:12px\">{name}</th>")
    };
    let header: String = columns.iter().enumerate().map(header).collect();
    let row = |row: &Vec<Cell>| {
        let cells: String = row.iter().map(cell).collect();
        format!("<tr valign=\"top\" style=\"border-top:1px solid {LINE}\">{cells}</tr>\n")
    };
    let rows: String = rows.iter().map(row).collect();
    format!(
        "<table width=\"100%\" cellpadding=\"5\" style=\"table-layout:fixed;border-collapse:collapse;font-size:14px\">\n\
         <tr>{header}</tr>\n{rows}</table>\n"
    )
}

fn cell(cell: &Cell) -> String {
    let (text, detail) = (shown(&cell.text), detail(cell));
    match cell.tone {
        Tone::Plain => format!("<td>{text}{detail}</td>"),
        tone => format!("<td><b style=\"color:{}\">{text}</b>{detail}</td>", colour(tone)),
    }
}

fn detail(cell: &Cell) -> String {
    let small = |detail: &String| format!("<div style=\"color:{MUTED};font-size:12px\">{}</div>", shown(detail));
    cell.detail.as_ref().map(small).unwrap_or_default()
}

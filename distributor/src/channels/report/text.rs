//! An outline as plain text. Nothing is aligned in columns, because mail programs and Slack use proportional fonts.

use super::blocks::{Block, Cell};
use super::outline::Outline;
use crate::channels::readable::one_line;

pub(super) fn render(outline: &Outline) -> String {
    let mut lines = vec![outline.subject()];
    lines.extend(outline.warnings.iter().map(|warning| format!("Warning: {warning}")));
    for section in &outline.sections {
        lines.push(String::new());
        lines.extend(Some(section.heading.to_uppercase()).filter(|heading| !heading.is_empty()));
        match &section.block {
            Block::Figures(figures) => {
                let line =
                    |figure: &Cell| format!("- {}: {}", figure.detail.as_deref().unwrap_or_default(), figure.text);
                lines.extend(figures.iter().map(line));
            }
            Block::Table { columns, rows } => lines.extend(rows.iter().map(|cells| row(columns, cells))),
        }
        lines.extend(section.note.clone());
    }
    lines.iter().map(|line| one_line(line) + "\n").collect()
}

/// Such as `- Until delivery: half within 4.0 min, 95% within 9.5 min`.
fn row(columns: &[&str], cells: &[Cell]) -> String {
    let shown = |cell: &Cell| match &cell.detail {
        Some(detail) => format!("{} ({detail})", cell.text),
        None => cell.text.clone(),
    };
    let name = cells.first().map(shown).unwrap_or_default();
    let values: Vec<String> = match cells {
        [_, only] => vec![shown(only)],
        _ => {
            let labelled = |(column, cell): (&&str, &Cell)| format!("{} {}", column.to_lowercase(), shown(cell));
            columns.iter().zip(cells).skip(1).map(labelled).collect()
        }
    };
    let colon = if values.is_empty() { "" } else { ": " };
    format!("- {name}{colon}{}", values.join(", "))
}

//! Arranges figures, table and help for a terminal of any size.

use domain::alert::Severity;
use service::visible::visible_in_line;
use service::wrap::wrapped;

use super::dashboard::Dashboard;
use super::table::{COLUMNS, Row, Table};
use super::view::{Mode, View};

/// From this width on, ids and figures are shown in full.
const WIDE: usize = 76;
/// Lines that the table keeps for itself: the heading and some rows.
const TABLE_LINES_MIN: usize = 6;
/// Most lines about services that do not answer.
const ERROR_LINES_MAX: usize = 3;

/// How a line stands out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Emphasis {
    Plain,
    Heading,
    Cursor,
    Alarm,
    Warning,
}

pub(super) type Line = (Emphasis, String);

/// Exactly `height` lines of at most `width` characters, none of them a control character.
pub(super) fn lines(
    dashboard: &Dashboard,
    view: &View,
    (width, height): (usize, usize),
    orders_max: usize,
) -> Vec<Line> {
    let room = height.saturating_sub(1);
    let mut lines = if let Mode::Details { row, .. } = &view.mode {
        details(view.table, row, width)
    } else {
        let mut lines = summary(dashboard, width, room.saturating_sub(TABLE_LINES_MIN));
        let rows = room.saturating_sub(lines.len() + 1);
        lines.extend(table(view, width, if view.table == Table::Orders { rows.min(orders_max) } else { rows }));
        lines
    };
    lines.resize(room, (Emphasis::Plain, String::new()));
    lines.push((Emphasis::Heading, help(view, width)));
    for (_, text) in &mut lines {
        *text = visible_in_line(text).chars().take(width).collect();
    }
    lines
}

fn paragraph(emphasis: Emphasis, text: &str, width: usize) -> Vec<Line> {
    wrapped(text, width).lines().map(|line| (emphasis, line.to_owned())).collect()
}

/// The alerts in at most `room` lines: wrapped if that fits, else one line each.
fn banner(dashboard: &Dashboard, width: usize, room: usize) -> Vec<Line> {
    let emphases =
        std::iter::repeat_n(Emphasis::Alarm, dashboard.critical_lines).chain(std::iter::repeat(Emphasis::Warning));
    let marked = emphases.zip(dashboard.trouble.iter().map(|line| format!("! {line}")));
    let whole = marked.clone().flat_map(|(emphasis, line)| paragraph(emphasis, &line, width));
    let whole: Vec<Line> = whole.collect();
    if whole.len() <= room {
        return whole;
    }
    let mut lines: Vec<Line> = marked.collect();
    if lines.len() > room.max(2) {
        let more = lines.split_off(room.max(2) - 1).len();
        lines.push((Emphasis::Alarm, format!("! {more} more: dronedispatch alerts")));
    }
    lines
}

fn summary(dashboard: &Dashboard, width: usize, room: usize) -> Vec<Line> {
    let errors = dashboard.errors.iter().flat_map(|error| paragraph(Emphasis::Alarm, &format!("! {error}"), width));
    let mut lines = banner(dashboard, width, room);
    lines.extend(errors.take(ERROR_LINES_MAX));
    let full = paragraph(Emphasis::Plain, &format!("{}\n", dashboard.summary()), width);
    if width >= WIDE && lines.len() + full.len() <= room {
        lines.extend(full);
    } else {
        lines.extend(paragraph(Emphasis::Plain, &dashboard.short_summary(), width));
    }
    lines
}

fn table(view: &View, width: usize, rows: usize) -> Vec<Line> {
    let id_width = if width >= WIDE && view.table == Table::Orders { 36 } else { 10 };
    let line = |mark: char, cells: &[String]| {
        let [id, status, third, fourth, fifth]: [&str; COLUMNS] = std::array::from_fn(|column| &*cells[column]);
        let further = cells[COLUMNS..].iter().fold(String::new(), |text, cell| format!("{text} {cell:>9}"));
        // The end of an id tells orders apart; its beginning is the time.
        let id: String = id.chars().skip(id.chars().count().saturating_sub(id_width)).collect();
        format!("{mark}{id:<id_width$} {status:<9} {third:<10.10} {fourth:>5} {fifth:>7}{further}")
    };
    let mut headings: Vec<String> = view.table.headings().iter().copied().map(str::to_owned).collect();
    headings[view.sort_column].push(if view.is_reversed { 'v' } else { '^' });
    let mut lines = vec![(Emphasis::Heading, line(' ', &headings))];
    let cursor = view.cursor();
    for (index, row) in view.rows.iter().enumerate().skip((cursor + 1).saturating_sub(rows)).take(rows) {
        let (emphasis, mark) = match row.severity {
            _ if index == cursor => (Emphasis::Cursor, '>'),
            Some(Severity::Critical) => (Emphasis::Alarm, ' '),
            Some(Severity::Warning) => (Emphasis::Warning, ' '),
            None => (Emphasis::Plain, ' '),
        };
        lines.push((emphasis, line(mark, &row.cells)));
    }
    if view.rows.is_empty() && !view.search.is_empty() {
        lines.push((Emphasis::Plain, " nothing matches".to_owned()));
    }
    lines
}

fn details(table: Table, row: &Row, width: usize) -> Vec<Line> {
    let cells = table.headings().iter().copied().zip(&row.cells);
    let others = row.details.iter().filter_map(|(name, value)| Some((*name, value.as_ref()?)));
    cells
        .chain(others)
        .flat_map(|(name, value)| paragraph(Emphasis::Plain, &format!("{name:<9} {value}"), width))
        .collect()
}

fn help(view: &View, width: usize) -> String {
    let other = if view.table == Table::Orders { "drones" } else { "orders" };
    match view.mode {
        Mode::Details { is_old: true, .. } => "q quit  Esc back  ! OLD: not in the last poll".to_owned(),
        Mode::Details { .. } => "q quit  Esc back".to_owned(),
        Mode::Search => format!("/{}_", view.search),
        Mode::List if !view.search.is_empty() => format!("q quit  Esc all  {} match /{}", view.rows.len(), view.search),
        Mode::List if width >= WIDE => {
            format!("q quit  / search  s sort  r reverse  Enter details  Tab {other}  arrows move")
        }
        Mode::List => format!("q quit  / find  s r sort  Enter  Tab {other}"),
    }
}

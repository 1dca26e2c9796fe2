//! What the user has chosen to see, and how keys change it.

use std::ops::ControlFlow;

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

use super::collect::Snapshot;
use super::table::{Row, Table};

/// Rows that Page Up and Page Down move by.
const PAGE_ROWS: isize = 10;
/// Longest search text, bytes.
const SEARCH_MAX: usize = domain::order::REFERENCE_MAX_BYTES;

/// What the keys act on.
#[derive(Debug)]
pub(super) enum Mode {
    List,
    Search,
    /// The row is a copy, because an order may leave the list while its details are open.
    Details {
        row: Row,
        is_old: bool,
    },
}

#[derive(Debug)]
pub(super) struct View {
    pub(super) table: Table,
    pub(super) mode: Mode,
    pub(super) sort_column: usize,
    pub(super) is_reversed: bool,
    pub(super) search: String,
    /// The rows that match the search, sorted.
    pub(super) rows: Vec<Row>,
    /// The cursor stays on this id while rows come and go. Without one it is on the first row.
    selected: Option<String>,
}

impl View {
    pub(super) fn new(table: Table) -> Self {
        Self {
            table,
            mode: Mode::List,
            sort_column: table.usual_order(),
            is_reversed: false,
            search: String::new(),
            rows: Vec::new(),
            selected: None,
        }
    }

    /// Takes the rows from a snapshot.
    pub(super) fn refresh(&mut self, snapshot: &Snapshot) {
        self.rows = self.table.rows(snapshot);
        if let Mode::Details { row: open, is_old } = &mut self.mode {
            let newer = self.rows.iter().find(|row| row.id() == open.id());
            *is_old = newer.is_none();
            *open = newer.unwrap_or(open).clone();
        }
        let search = self.search.to_lowercase();
        self.rows.retain(|row| row.contains(&search));
        self.rows.sort_by(|a, b| a.compare(b, self.sort_column));
        if self.is_reversed {
            self.rows.reverse();
        } else if self.sort_column == self.table.usual_order() {
            // Trouble comes first, unless the user has chosen an order.
            self.rows.sort_by_key(|row| (row.severity.is_none(), row.severity));
        }
    }

    /// The reference to search older orders for; empty for none.
    pub(super) fn reference(&self) -> &str {
        if self.table == Table::Orders { &self.search } else { "" }
    }

    /// The index of the row under the cursor.
    pub(super) fn cursor(&self) -> usize {
        self.rows.iter().position(|row| Some(row.id()) == self.selected.as_deref()).unwrap_or(0)
    }

    /// Acts on a key; breaks when the user quits.
    pub(super) fn press(&mut self, key: KeyEvent) -> ControlFlow<()> {
        let has_control = key.modifiers.contains(KeyModifiers::CONTROL);
        match (&self.mode, key.code) {
            (_, KeyCode::Char('c')) if has_control => return ControlFlow::Break(()),
            (Mode::Search, KeyCode::Char('h')) if has_control => self.press_in_search(KeyCode::Backspace),
            _ if has_control => {}
            (Mode::Search, code) => self.press_in_search(code),
            (_, KeyCode::Char('q')) => return ControlFlow::Break(()),
            (Mode::List, code) => self.press_in_list(code),
            (Mode::Details { .. }, KeyCode::Enter | KeyCode::Esc) => self.mode = Mode::List,
            (Mode::Details { .. }, _) => {}
        }
        ControlFlow::Continue(())
    }

    fn press_in_search(&mut self, code: KeyCode) {
        match code {
            KeyCode::Char(letter) if self.search.len() + letter.len_utf8() <= SEARCH_MAX => self.search.push(letter),
            KeyCode::Backspace => _ = self.search.pop(),
            KeyCode::Enter => self.mode = Mode::List,
            KeyCode::Esc => (self.mode, self.search) = (Mode::List, String::new()),
            _ => {}
        }
    }

    fn press_in_list(&mut self, code: KeyCode) {
        match code {
            KeyCode::Char('/') => self.mode = Mode::Search,
            KeyCode::Esc => self.search.clear(),
            KeyCode::Char('s') => {
                (self.sort_column, self.selected) = ((self.sort_column + 1) % self.table.headings().len(), None)
            }
            KeyCode::Char('r') => (self.is_reversed, self.selected) = (!self.is_reversed, None),
            KeyCode::Tab if self.table == Table::Orders => *self = Self::new(Table::Drones),
            KeyCode::Tab => *self = Self::new(Table::Orders),
            KeyCode::Up | KeyCode::Char('k') => self.move_by(-1),
            KeyCode::Down | KeyCode::Char('j') => self.move_by(1),
            KeyCode::PageUp => self.move_by(-PAGE_ROWS),
            KeyCode::PageDown => self.move_by(PAGE_ROWS),
            KeyCode::Home => self.selected = None,
            KeyCode::End => self.move_by(isize::MAX),
            KeyCode::Enter => {
                self.mode =
                    self.rows.get(self.cursor()).cloned().map_or(Mode::List, |row| Mode::Details { row, is_old: false })
            }
            _ => {}
        }
    }

    fn move_by(&mut self, rows: isize) {
        let row = self.rows.get(self.cursor().saturating_add_signed(rows)).or(self.rows.last());
        self.selected = row.map(|row| row.id().to_owned());
    }
}

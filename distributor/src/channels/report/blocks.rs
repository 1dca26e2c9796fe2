//! The parts of a message that people read: sections of figures or tables.

#[derive(Debug)]
pub(super) struct Section {
    pub(super) heading: &'static str,
    pub(super) block: Block,
    /// A sentence below the block.
    pub(super) note: Option<String>,
}

#[derive(Debug)]
pub(super) enum Block {
    /// Numbers, each with its label as the detail.
    Figures(Vec<Cell>),
    /// At most three columns fit a phone.
    Table { columns: &'static [&'static str], rows: Vec<Vec<Cell>> },
}

#[derive(Debug, Default)]
pub(super) struct Cell {
    pub(super) text: String,
    /// Smaller text below it.
    pub(super) detail: Option<String>,
    pub(super) tone: Tone,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Tone {
    #[default]
    Plain,
    Good,
    Warning,
    Bad,
}

impl Section {
    pub(super) fn figures(heading: &'static str, figures: Vec<Cell>) -> Self {
        Self { heading, block: Block::Figures(figures), note: None }
    }

    pub(super) fn table(heading: &'static str, columns: &'static [&'static str], rows: Vec<Vec<Cell>>) -> Self {
        Self {
            heading,
            note: rows.is_empty().then(|| "None in this period.".to_owned()),
            block: Block::Table { columns, rows },
        }
    }

    /// Notes that the table has only `shown` of `all` rows.
    pub(super) fn showing(mut self, shown: usize, all: usize) -> Self {
        if shown < all {
            self.note = Some(format!("{shown} of {all} are shown."));
        }
        self
    }
}

impl Cell {
    pub(super) fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), ..Self::default() }
    }

    pub(super) fn with_detail(self, detail: impl Into<String>) -> Self {
        let detail = Some(detail.into()).filter(|detail| !detail.is_empty());
        Self { detail, ..self }
    }

    pub(super) fn with_tone(self, tone: Tone) -> Self {
        Self { tone, ..self }
    }
}

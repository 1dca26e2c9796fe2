//! Where a service's database is.

use std::path::{Path, PathBuf};

/// The database that the settings name.
#[derive(Debug, PartialEq, Eq)]
pub enum Location {
    /// The SQLite file in `DB_FILE`.
    File(PathBuf),
    /// The PostgreSQL server in `DATABASE_URL`.
    Url(String),
    /// The PostgreSQL server in `DB_HOST` and the settings beside it, as a URL.
    Parts(String),
}

impl Location {
    /// The server if there is one, else the file.
    #[must_use]
    pub fn new(database_url: Option<&str>, db_file: &Path) -> Self {
        database_url.map_or_else(|| Self::File(db_file.to_owned()), |url| Self::Url(url.to_owned()))
    }
}

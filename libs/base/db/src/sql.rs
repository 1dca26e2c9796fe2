//! SQL that is derived from the fields of a struct, and built only once.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;

use foldhash::fast::RandomState;
use serde::de::DeserializeOwned;

use crate::decode::Names;

/// Like `format!`, but it runs once and gives a `&'static str`. So its arguments cannot be local variables.
#[macro_export]
macro_rules! sql {
    ($($format:tt)*) => {{
        static SQL: ::std::sync::LazyLock<String> = ::std::sync::LazyLock::new(|| format!($($format)*));
        SQL.as_str()
    }};
}

/// `SELECT`, the [`columns`] of a struct, and the rest of the statement, which may name constants in braces.
#[macro_export]
macro_rules! select {
    ($row:ty, $($rest:tt)*) => {
        $crate::sql!("SELECT {} {}", $crate::columns::<$row>(), format_args!($($rest)*))
    };
}

/// The fields of the struct `T`, as a select list.
///
/// # Panics
/// If `T` is not a struct with named fields.
#[must_use]
pub fn columns<T: DeserializeOwned>() -> String {
    let names = api_common::field_names::<T>().expect("a row is a struct without `flatten`");
    names.join(", ")
}

/// How a struct is written.
#[derive(PartialEq, Eq, Hash)]
pub(crate) enum Verb {
    Insert,
    InsertNew,
    Upsert { key: Names, keep: Names },
    Update { key: Names },
}

/// A statement whose parameters are the values of `columns`. All its names are in the program's code, which limits the cache.
#[derive(PartialEq, Eq, Hash)]
pub(crate) struct Write {
    pub(crate) verb: Verb,
    pub(crate) table: &'static str,
    pub(crate) columns: Vec<&'static str>,
}

impl Write {
    pub(crate) fn sql(self) -> Rc<str> {
        thread_local! {
            static BUILT: RefCell<HashMap<Write, Rc<str>, RandomState>> = RefCell::default();
        }
        BUILT.with_borrow_mut(|built| Rc::clone(built.entry(self).or_insert_with_key(|write| write.build().into())))
    }

    fn build(&self) -> String {
        let Self { table, columns, .. } = self;
        let assign = |column: &&str| match columns.iter().position(|name| name == column) {
            Some(index) => format!("{column} = ${}", index + 1),
            // The database rejects this, and its error shows the column.
            None => format!("{column} = {column}_is_not_a_field"),
        };
        let assign_all_but = |skipped: &[&str]| {
            let others = columns.iter().filter(|column| !skipped.contains(column));
            others.map(assign).collect::<Vec<_>>().join(", ")
        };
        let on_conflict = match self.verb {
            Verb::Update { key } => {
                let condition = key.iter().map(assign).collect::<Vec<_>>().join(" AND ");
                return format!("UPDATE {table} SET {} WHERE {condition}", assign_all_but(key));
            }
            Verb::Insert => String::new(),
            Verb::InsertNew => " ON CONFLICT DO NOTHING".to_owned(),
            Verb::Upsert { key, keep } => {
                let assignments = assign_all_but(&[key, keep].concat());
                format!(" ON CONFLICT ({}) DO UPDATE SET {assignments}", key.join(", "))
            }
        };
        let parameters: Vec<_> = (1..=columns.len()).map(|number| format!("${number}")).collect();
        let (columns, parameters) = (columns.join(", "), parameters.join(", "));
        format!("INSERT INTO {table} ({columns}) VALUES ({parameters}){on_conflict}")
    }
}

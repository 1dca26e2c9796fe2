//! Values in rows and parameters.

use std::sync::Arc;

use crate::error::DbError;

/// A value of one column.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// No value.
    Null,
    /// `BIGINT`
    Integer(i64),
    /// `DOUBLE PRECISION`
    Real(f64),
    /// `TEXT`
    Text(String),
}

impl From<i64> for Value {
    fn from(value: i64) -> Self {
        Self::Integer(value)
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Self::Integer(i64::from(value))
    }
}

impl From<f64> for Value {
    fn from(value: f64) -> Self {
        Self::Real(value)
    }
}

impl From<&str> for Value {
    fn from(value: &str) -> Self {
        Self::Text(value.to_owned())
    }
}

impl From<&String> for Value {
    fn from(value: &String) -> Self {
        Self::Text(value.clone())
    }
}

impl From<String> for Value {
    fn from(value: String) -> Self {
        Self::Text(value)
    }
}

impl<T: Into<Self>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

/// A type that a column can be read as.
pub trait Column: Sized {
    /// The value, if it has this type.
    fn read(value: &Value) -> Option<Self>;
}

impl Column for i64 {
    fn read(value: &Value) -> Option<Self> {
        match value {
            Value::Integer(value) => Some(*value),
            _ => None,
        }
    }
}

impl Column for bool {
    fn read(value: &Value) -> Option<Self> {
        i64::read(value).map(|value| value != 0)
    }
}

impl Column for f64 {
    fn read(value: &Value) -> Option<Self> {
        match value {
            Value::Real(value) => Some(*value),
            _ => None,
        }
    }
}

impl Column for String {
    fn read(value: &Value) -> Option<Self> {
        match value {
            Value::Text(value) => Some(value.clone()),
            _ => None,
        }
    }
}

impl<T: Column> Column for Option<T> {
    fn read(value: &Value) -> Option<Self> {
        match value {
            Value::Null => Some(None),
            value => T::read(value).map(Some),
        }
    }
}

/// A row of a query result.
#[derive(Debug, Clone, PartialEq)]
pub struct Row {
    /// The names of the columns, shared by all rows of a result.
    pub(crate) columns: Arc<[String]>,
    pub(crate) values: Vec<Value>,
}

impl Row {
    /// The value of the column with this name, for tables whose columns are known only at run time.
    ///
    /// # Errors
    /// There is no such column, or it has another type.
    pub fn by_name<T: Column>(&self, name: &str) -> Result<T, DbError> {
        let index = self.columns.iter().position(|column| column == name);
        let value = index.map(|index| &self.values[index]);
        value.and_then(T::read).ok_or_else(|| DbError::Unexpected(format!("column `{name}` is {value:?}")))
    }

    /// The value of a column, counted from 0.
    ///
    /// # Errors
    /// There is no such column, or it has another type.
    pub fn get<T: Column>(&self, column: usize) -> Result<T, DbError> {
        let value = self.values.get(column);
        value.and_then(T::read).ok_or_else(|| DbError::Unexpected(format!("column {column} is {value:?}")))
    }
}

//! For tests: a program that dies between any two transactions.

use crate::{Database, DbError, Transaction};

/// What happens to one transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The program dies before it.
    DiesBefore,
    /// The program dies after it.
    DiesAfter,
    /// The transaction takes effect, the answer is lost, and the program runs it again.
    AnswerLost,
}

/// The program has died.
#[derive(Debug, Clone, Copy)]
pub struct Died;

/// Runs a program's transactions and injects a fault into one of them.
#[derive(Debug)]
pub struct Transactions<'a> {
    /// The database.
    pub db: &'a Database,
    /// Transactions until the fault.
    pub left: usize,
    /// The fault to inject. `None` once it has happened.
    pub fault: Option<Fault>,
}

impl Transactions<'_> {
    /// Runs the next transaction.
    ///
    /// # Errors
    /// The program dies here. The inner error is that of `work`.
    pub async fn write<T, E>(
        &mut self,
        work: impl Fn(&mut dyn Transaction) -> Result<T, E> + Clone + Send + 'static,
    ) -> Result<Result<T, E>, Died>
    where
        T: Send + 'static,
        E: From<DbError> + Send + 'static,
    {
        let fault = if self.left == 0 { self.fault.take() } else { None };
        self.left = self.left.saturating_sub(1);
        if fault == Some(Fault::DiesBefore) {
            return Err(Died);
        }
        let result = self.db.write(work.clone()).await;
        match fault {
            Some(Fault::DiesAfter) => Err(Died),
            Some(Fault::AnswerLost) => Ok(self.db.write(work).await),
            _ => Ok(result),
        }
    }
}

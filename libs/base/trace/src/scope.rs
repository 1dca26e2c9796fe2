//! The context in which a task works. Calls to the KV, messages on the bus and log lines read it from here, so that it
//! need not be passed through every function.

use std::cell::RefCell;
use std::future::Future;

use crate::context::Context;
use crate::span::{Kind, Span};
use crate::tracer::Tracer;

/// A context, and the tracer of the service that works in it.
#[derive(Debug, Clone, Default)]
pub struct Scope {
    /// The context of the request that is handled.
    pub context: Context,
    /// The tracer that records its spans.
    pub tracer: Tracer,
}

tokio::task_local! {
    static TASK: Scope;
}

thread_local! {
    /// The scope of synchronous code. It takes precedence over the task's scope.
    static HERE: RefCell<Option<Scope>> = const { RefCell::new(None) };
}

impl Scope {
    /// A scope.
    #[must_use]
    pub fn new(context: Context, tracer: &Tracer) -> Self {
        Self { context, tracer: tracer.clone() }
    }

    /// Begins a span in this scope's trace, if there is one.
    #[must_use]
    pub fn span(&self, kind: Kind, name: impl FnOnce() -> String) -> Span {
        match self.context.span {
            Some(span) if span.sampled && self.tracer.is_on() => self.tracer.follow(self.context.clone(), kind, name()),
            _ => Span::unrecorded(self.context.clone()),
        }
    }

    /// Runs synchronous code in this scope.
    pub fn run<T>(self, work: impl FnOnce() -> T) -> T {
        let _restored = RestoreGuard(HERE.with_borrow_mut(|here| here.replace(self)));
        work()
    }
}

/// Restores the previous scope, even after a panic.
struct RestoreGuard(Option<Scope>);

impl Drop for RestoreGuard {
    fn drop(&mut self) {
        let before = self.0.take();
        // The old scope is dropped after the borrow has ended.
        let _done = HERE.with_borrow_mut(|here| std::mem::replace(here, before));
    }
}

/// Runs a future in a scope.
pub async fn within<F: Future>(scope: Scope, work: F) -> F::Output {
    TASK.scope(scope, work).await
}

/// Runs a future in the current scope, wherever it runs later. A spawned task has no scope by itself.
pub fn carried<F: Future>(work: F) -> impl Future<Output = F::Output> {
    let scope = current();
    async move {
        match scope {
            Some(scope) => within(scope, work).await,
            None => work.await,
        }
    }
}

/// The current scope.
#[must_use]
pub fn current() -> Option<Scope> {
    with_current(Scope::clone)
}

/// Calls `look` with the current scope.
pub fn with_current<T>(look: impl FnOnce(&Scope) -> T) -> Option<T> {
    HERE.with_borrow(|here| match here {
        Some(scope) => Some(look(scope)),
        None => TASK.try_with(look).ok(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(id: &str) -> Scope {
        Scope::new(Context::read(None, None, Some(id)), &Tracer::off())
    }

    fn id() -> Option<String> {
        with_current(|scope| scope.context.request_id.as_deref().unwrap_or_default().to_owned())
    }

    #[tokio::test]
    async fn a_task_has_the_scope_that_it_was_given() {
        assert_eq!(id(), None);
        within(named("outer"), async {
            assert_eq!(id().as_deref(), Some("outer"));
            let inside = named("inner").run(id);
            assert_eq!(inside.as_deref(), Some("inner"));
            assert_eq!(id().as_deref(), Some("outer"));
            let carried = tokio::spawn(carried(async { id() })).await.unwrap();
            assert_eq!(carried.as_deref(), Some("outer"));
            assert_eq!(tokio::spawn(async { id() }).await.unwrap(), None);
        })
        .await;
        assert_eq!(id(), None);
    }

    #[test]
    fn a_panic_leaves_no_scope_behind() {
        let panicked = std::panic::catch_unwind(|| named("gone").run(|| panic!("on purpose")));
        assert!(panicked.is_err() && id().is_none());
    }
}

//! Paths and names of earlier releases, so that programs written against them keep compiling.

use axum::handler::Handler;
use http::Method;
#[doc(hidden)]
pub use mimalloc::MiMalloc as Allocator;

use crate::http::{FastPath, FastPaths, Routes, Server};

#[doc(hidden)]
pub mod door {
    pub use crate::origin_check::{OriginCheck as Door, *};
}

#[doc(hidden)]
impl FastPath {
    pub fn to<H, T, S>(state: &S, limit: usize, route: (Method, &'static str, &'static str), handler: H) -> Self
    where
        H: Handler<T, S> + Sync,
        S: Clone + Send + Sync + 'static,
    {
        Self::prefix(state, limit, route, handler)
    }

    pub fn to_whole<H, T, S>(state: &S, limit: usize, route: (Method, &'static str), handler: H) -> Self
    where
        H: Handler<T, S> + Sync,
        S: Clone + Send + Sync + 'static,
    {
        Self::exact(state, limit, route, handler)
    }
}

#[doc(hidden)]
impl Server {
    pub fn with_short_cuts(self, routes: Routes, fast_paths: Vec<FastPath>) -> FastPaths {
        self.with_fast_paths(routes, fast_paths)
    }
}

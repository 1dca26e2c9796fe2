//! Keeps long computations off the async threads.

use domain::zones::ZonesConfig;

use crate::problem::Problem;

/// Up to this many corners a city is prepared in about a millisecond, which is not worth another thread.
const SMALL_CORNERS_MAX: usize = 256;

/// How much geometry a computation handles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Size {
    Small,
    Large,
}

impl Size {
    pub(crate) fn of(city: &ZonesConfig) -> Self {
        let zones = city.no_fly.zones().iter().map(|zone| (&zone.vertices, &zone.holes));
        let outlines = city.area.iter().map(|outline| (&outline.vertices, &outline.holes));
        let corners =
            zones.chain(outlines).map(|(vertices, holes)| vertices.len() + holes.iter().map(Vec::len).sum::<usize>());
        Self::of_corners(corners.sum())
    }

    pub(crate) fn of_corners(corners: usize) -> Self {
        if corners <= SMALL_CORNERS_MAX { Self::Small } else { Self::Large }
    }

    /// Runs `work`, on a thread for blocking work if it is large.
    pub(crate) async fn run<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
        match self {
            Self::Small => Ok(work()),
            Self::Large => tokio::task::spawn_blocking(work).await.map_err(|_| Problem::Crashed),
        }
    }
}

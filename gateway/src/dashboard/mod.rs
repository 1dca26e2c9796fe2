//! Serves the dashboard: its files (`page`), the address of its map's `tiles`, and the recent past (`playback`).

pub(crate) mod page;
pub(crate) mod playback;
pub(crate) mod tiles;

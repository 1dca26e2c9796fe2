//! Runs tests on virtual time, where a wait costs nothing and a busy machine misses no deadline. See `docs/kv/server-simulation.md`.
//!
//! Such a test cannot use threads, other programs or DNS. Systems without glibc run it on real time.

/// Makes a test of each of these functions.
macro_rules! on_virtual_time {
    ($($test:ident),* $(,)?) => {$(
        mod $test {
            #[test]
            fn simulated() {
                crate::simulated::run(super::$test);
            }
        }
    )*};
}
pub(crate) use on_virtual_time;

#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub(crate) fn run(test: impl AsyncFnOnce() + Send + 'static) {
    use kvstore::{SIMULATED_DISK, SimulatedDisk};
    use virtual_time::disk;

    virtual_time::simulate(async || {
        // The memory of the real process must not influence the run.
        service::memory::set_limit(64 << 30);
        SIMULATED_DISK.get_or_init(|| SimulatedDisk {
            reads_end: disk::reads_end,
            writes_end: disk::writes_end,
            volume: disk::volume,
            memory_bytes: disk::memory_bytes,
        });
        test().await;
    });
}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub(crate) fn run(test: impl AsyncFnOnce() + Send + 'static) {
    tokio::runtime::Runtime::new().unwrap().block_on(test());
}

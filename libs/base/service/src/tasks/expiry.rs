//! A check that fails once a certificate should have been renewed. It leaves the service ready.

use std::time::Duration;

use tls::{Expiry, RELOAD_EVERY};

use super::Tasks;

/// Starts the check, if there is a certificate.
pub fn watch_expiry(tasks: &Tasks, name: &'static str, expiry: Box<dyn Fn() -> Option<Expiry> + Send>) {
    if expiry().is_none() {
        return;
    }
    tasks.spawn(name, Duration::MAX, async move |beat, shutdown| {
        beat.ok();
        let now_ms = clock::system_clock();
        loop {
            let expiry = expiry();
            beat.update(|check| check.expires_at_sec = expiry.as_ref().map(|expiry| expiry.at.as_secs()));
            match expiry.filter(|expiry| expiry.overdue_at <= Duration::from_millis(now_ms())) {
                Some(expiry) => beat.failed(expiry.warning),
                None => beat.ok(),
            }
            if !shutdown.sleep(RELOAD_EVERY).await {
                return;
            }
        }
    });
}

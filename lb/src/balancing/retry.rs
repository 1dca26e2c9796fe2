//! The retry budget limits how many requests are sent again. The module `exchange` decides which requests are retried.
//!
//! In the long run at most a certain share of all requests is retried, plus a few a second that are always allowed.
//! Unused retries are saved for [`RETRY_WINDOW`]. So if a gateway dies, all its requests can be retried, but gateways
//! that keep dropping connections do not get twice the load. Requests that are not retried cost nothing: the number of
//! requests is read only for a retry.

use std::time::Instant;

use parking_lot::Mutex;

use crate::limits::RETRY_WINDOW;

/// A balance that grows with every request and shrinks with time.
#[derive(Debug)]
pub(crate) struct RetryBudget {
    /// Retries per request.
    share: f64,
    min_per_sec: f64,
    account: Mutex<Account>,
}

#[derive(Debug)]
struct Account {
    balance: f64,
    /// The number of requests at the last update.
    requests: usize,
    at: Instant,
}

impl RetryBudget {
    pub(crate) fn new(share: f64, min_per_sec: f64, now: Instant) -> Self {
        Self {
            share,
            min_per_sec,
            account: Mutex::new(Account { balance: min_per_sec * RETRY_WINDOW.as_secs_f64(), requests: 0, at: now }),
        }
    }

    /// Takes one retry, if there is one. `requests`: how many requests were sent to gateways since the start. The count
    /// may wrap around.
    pub(crate) fn take(&self, requests: usize, now: Instant) -> bool {
        let mut account = self.account.lock();
        let window_sec = RETRY_WINDOW.as_secs_f64();
        let passed = now.saturating_duration_since(account.at).as_secs_f64() / window_sec;
        let fresh = requests.wrapping_sub(account.requests);
        // Another worker may have stored a higher count already. The difference then wraps around and counts as 0.
        let fresh = if fresh > usize::MAX / 2 { 0 } else { fresh };
        let kept = (-passed).exp();
        // The share that remains of retries earned evenly over this time. If no time has passed, all of them remain.
        let left = if passed > 1e-9 { (1.0 - kept) / passed } else { 1.0 };
        account.balance =
            account.balance * kept + fresh as f64 * self.share * left + self.min_per_sec * window_sec * (1.0 - kept);
        account.requests = account.requests.wrapping_add(fresh);
        account.at = account.at.max(now);
        if account.balance < 1.0 {
            return false;
        }
        account.balance -= 1.0;
        // A retry also counts as a request at a gateway, but it must not earn another retry.
        account.requests = account.requests.wrapping_add(1);
        true
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// The number of granted retries out of `wanted`.
    fn granted(budget: &RetryBudget, wanted: usize, requests: usize, now: Instant) -> usize {
        (0..wanted).filter(|_| budget.take(requests, now)).count()
    }

    #[test]
    fn saved_retries_cover_a_burst_and_then_the_ratio_applies() {
        let start = Instant::now();
        let budget = RetryBudget::new(0.2, 0.0, start);
        assert_eq!(granted(&budget, 5, 0, start), 0, "nothing was earned yet");
        // After a long time at 1,000 requests a second, a fifth of the last window's requests can be retried at once.
        let now = start + RETRY_WINDOW * 100;
        let per_window = usize::try_from(RETRY_WINDOW.as_secs()).unwrap() * 1000;
        let saved = granted(&budget, 50_000, per_window * 100, now);
        assert!((1900..=2001).contains(&saved), "{saved}");
        // After that, if every connection breaks, a fifth can be retried.
        let (mut requests, mut retried) = (per_window * 100 + saved, 0);
        for second in 1..=50 {
            requests += 1000;
            let more = granted(&budget, 1000, requests, now + Duration::from_secs(second));
            requests += more;
            retried += more;
        }
        assert!((9_000..=10_000).contains(&retried), "{retried} of 50,000");
    }

    #[test]
    fn the_minimum_rate_is_always_granted_and_a_zero_budget_grants_nothing() {
        let start = Instant::now();
        let few = RetryBudget::new(0.0, 10.0, start);
        assert_eq!(granted(&few, 1000, 0, start), 100, "those of one window");
        assert_eq!(granted(&few, 1000, 0, start), 0);
        let later = granted(&few, 1000, 0, start + Duration::from_secs(1));
        assert!((9..=10).contains(&later), "{later}");
        let none = RetryBudget::new(0.0, 0.0, start);
        assert_eq!(granted(&none, 10, 1_000_000, start + Duration::from_secs(60)), 0);
    }

    #[test]
    fn a_clock_or_a_count_that_goes_backwards_earns_nothing() {
        let start = Instant::now() + Duration::from_secs(100);
        let budget = RetryBudget::new(0.5, 0.0, start);
        assert_eq!(granted(&budget, 100, 20, start), 10);
        assert_eq!(granted(&budget, 100, 5, start - Duration::from_secs(50)), 0);
    }
}

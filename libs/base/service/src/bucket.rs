//! A token bucket: within any `t` seconds, at most `burst + rate × t` requests pass it.

use std::time::Instant;

/// The longest `Retry-After`, in seconds. A rate of one token a day is possible, but no client waits that long.
const RETRY_AFTER_MAX_SEC: f64 = 3600.0;

/// A bucket's rate and size.
#[derive(Debug, Clone, Copy)]
pub struct Limit {
    /// Tokens added per second.
    pub rate_per_sec: f64,
    /// Tokens of a full bucket.
    pub burst: f64,
}

impl Limit {
    /// `None` if the rate is 0, which means no limit. A burst of 0 means the tokens of one second.
    #[must_use]
    pub fn new(rate_per_sec: f64, burst: f64) -> Option<Self> {
        let burst = if burst > 0.0 { burst } else { rate_per_sec };
        (rate_per_sec > 0.0).then_some(Self { rate_per_sec, burst: burst.max(1.0) })
    }

    /// The number of requests in a full bucket.
    #[must_use]
    pub fn size(self) -> u64 {
        whole(self.burst)
    }
}

/// The tokens that are left. The caller passes the time.
#[derive(Debug, Clone, Copy)]
pub struct Bucket {
    tokens: f64,
    at: Instant,
}

impl Bucket {
    /// A full one.
    #[must_use]
    pub fn full(limit: Limit, now: Instant) -> Self {
        Self { tokens: limit.burst, at: now }
    }

    /// Adds the tokens since the last refill. A clock that went backwards adds none.
    pub fn refill(&mut self, limit: Limit, now: Instant) {
        let elapsed = now.saturating_duration_since(self.at).as_secs_f64();
        self.tokens = (self.tokens + elapsed * limit.rate_per_sec).min(limit.burst);
        self.at = self.at.max(now);
    }

    /// Whether a request may pass. It then takes a token.
    #[must_use]
    pub fn has_token(&self) -> bool {
        self.tokens >= 1.0
    }

    /// Takes a token.
    pub fn take(&mut self) {
        self.tokens -= 1.0;
    }

    /// Whole seconds, at least 1, until the bucket holds this many tokens, if no request takes any.
    #[must_use]
    pub fn wait_sec(&self, tokens: f64, limit: Limit) -> u64 {
        let wait_sec = ((tokens - self.tokens) / limit.rate_per_sec).ceil();
        whole(wait_sec.clamp(1.0, RETRY_AFTER_MAX_SEC))
    }
}

/// Cuts off the fraction of a number that is not negative. Numbers that are too large become the largest value.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a float that does not fit is cast to the nearest that does"
)]
fn whole(number: f64) -> u64 {
    number as u64
}

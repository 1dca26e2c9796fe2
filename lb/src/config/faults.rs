//! Settings for failing gateways.

use clap::Args;
use service::settings::{non_negative, percent, positive};

/// Settings for retries, ejection and health checks.
#[derive(Debug, Clone, Args)]
pub struct FaultArgs {
    /// Retry budget for requests whose gateway broke the connection or fell silent, percent of all requests
    #[arg(long, env = "LB_RETRY_BUDGET_PCT", default_value = "20", value_parser = percent, value_name = "PCT",
        help_heading = "Retries")]
    pub lb_retry_budget_pct: f64,

    /// Retries per second that are allowed regardless of the budget
    #[arg(long, env = "LB_RETRY_MIN_PER_SEC", default_value = "10", value_parser = non_negative, value_name = "PER_SEC",
        help_heading = "Retries")]
    pub lb_retry_min_per_sec: f64,

    /// Consecutive errors (500, 502, 503, 504 or a broken connection) after which a gateway is temporarily ejected, if
    /// others are healthy; 0 = never
    #[arg(long, env = "LB_EJECT_ERRORS", default_value = "5", value_name = "N", help_heading = "Health checks")]
    pub lb_eject_errors: u32,

    /// Time over which a recovered gateway ramps up to its full share of requests, seconds; 0 = immediately
    #[arg(long, env = "LB_SLOW_START_SEC", default_value = "10", value_parser = non_negative, value_name = "SEC",
        help_heading = "Health checks")]
    pub lb_slow_start_sec: f64,

    /// Path for health checks of gateways; any status below 500 passes
    #[arg(long, env = "LB_HEALTH_PATH", default_value = "/health", value_parser = path, value_name = "PATH",
        help_heading = "Health checks")]
    pub lb_health_path: String,

    /// Interval between health checks, seconds; 0 disables them
    #[arg(long, env = "LB_HEALTH_INTERVAL_SEC", default_value = "2", value_parser = non_negative, value_name = "SEC",
        help_heading = "Health checks")]
    pub lb_health_interval_sec: f64,

    /// Timeout of a health check, milliseconds
    #[arg(long, env = "LB_HEALTH_TIMEOUT_MS", default_value = "1000", value_parser = positive, value_name = "MS",
        help_heading = "Health checks")]
    pub lb_health_timeout_ms: f64,

    /// Consecutive passed health checks after which a gateway returns to rotation
    #[arg(long, env = "LB_HEALTH_RISE", default_value = "2", value_parser = at_least_one, value_name = "N",
        help_heading = "Health checks")]
    pub lb_health_rise: u32,

    /// Consecutive failed health checks after which a gateway leaves rotation, provided that half of the gateways
    /// remain
    #[arg(long, env = "LB_HEALTH_FALL", default_value = "3", value_parser = at_least_one, value_name = "N",
        help_heading = "Health checks")]
    pub lb_health_fall: u32,
}

/// Parses a path with an optional query, as in a request.
fn path(text: &str) -> Result<String, String> {
    let text = text.trim();
    if text.starts_with('/') && text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'#') {
        Ok(text.to_owned())
    } else {
        Err("a path that begins with / is expected".to_owned())
    }
}

fn at_least_one(text: &str) -> Result<u32, String> {
    match text.trim().parse() {
        Ok(0) | Err(_) => Err("a whole number of at least 1 is expected".to_owned()),
        Ok(n) => Ok(n),
    }
}

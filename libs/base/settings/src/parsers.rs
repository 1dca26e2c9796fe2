//! Value parsers for durations and for the URLs of servers.

use text::duration::{NoDuration, duration_ms};

/// The paths of the addresses that `dronedispatch` prints at its start.
const PRINTED_PATHS: [&str; 3] = ["/dashboard", "/deliveries", "/kv/zones_config"];

/// Value parser: seconds, or a duration such as `1m30s`, of at least 0. Returns seconds.
///
/// # Errors
/// What was expected, for the user.
pub fn non_negative_sec(text: &str) -> Result<f64, String> {
    // A plain number stays exact, which it would not on its way through milliseconds.
    let sec = text.trim().parse().or_else(|_| duration_ms(text).map(|ms| ms / 1e3));
    match sec {
        Ok(sec) if !f64::is_finite(sec) => Err(NoDuration::Malformed.to_string()),
        Ok(sec) if sec < 0.0 => Err("a duration of at least 0 is expected".to_owned()),
        sec => sec.map_err(|error| error.to_string()),
    }
}

/// Like [`non_negative_sec`], above 0.
///
/// # Errors
/// What was expected, for the user.
pub fn positive_sec(text: &str) -> Result<f64, String> {
    match non_negative_sec(text) {
        Ok(sec) if sec <= 0.0 => Err("a duration above 0 is expected".to_owned()),
        other => other,
    }
}

/// The server's own URL, if `url` was pasted from the start-up banner or from the dashboard's address bar. Any other path stays,
/// because a reverse proxy may add one.
#[must_use]
pub fn server_url(url: &str) -> &str {
    let path = url.split(['?', '#']).next().unwrap_or(url).trim_end().trim_end_matches('/');
    let server = PRINTED_PATHS.iter().find_map(|printed| path.strip_suffix(printed));
    // In `http://dashboard`, the word is the host.
    server.filter(|server| !server.ends_with(":/")).unwrap_or(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_seconds_or_have_units() {
        for (text, sec) in [("0.1", 0.1), ("1e30", 1e30), ("1m", 60.0), ("1h30m", 5_400.0), ("250ms", 0.25)] {
            assert_eq!(positive_sec(text), Ok(sec), "{text}");
        }
        assert_eq!(non_negative_sec("0s"), Ok(0.0));
        for text in ["0", "0m", "-1", "-5m", "NaN", "inf", "1e308d", "1y", "soon", ""] {
            assert!(positive_sec(text).unwrap_err().contains("expected"), "{text}");
        }
    }

    #[test]
    fn printed_addresses_lead_to_their_server() {
        for path in ["/deliveries", "/deliveries/", "/dashboard#steps?lesson=a", "/kv/zones_config"] {
            for server in ["http://a:8080", "https://a/proxy"] {
                assert_eq!(server_url(&format!("{server}{path}")), server);
            }
        }
        for url in ["http://a:8080/", "http://a/my-deliveries", "http://dashboard", "http://a?b"] {
            assert_eq!(server_url(url), url);
        }
    }
}

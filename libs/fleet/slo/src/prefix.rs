//! Parses the text that log collectors put in front of a line: names of containers, and times.
//!
//! ```text
//! lb-1        | …                               Compose; `lb_1 | `, `demo-lb-1 | ` and a swarm's `demo_lb.1.x7k2@node | ` likewise
//! lb-1  | 2025-11-21T05:59:25.123456789Z …      with Docker's time (`--timestamps`)
//! 2025-11-21T05:59:25+0000 host lb[123]: …      journalctl -o short-iso; other collectors have their own
//! ```

use text::time;

/// Removes a container's name and Docker's time. Returns that time, in Unix milliseconds, and the rest.
pub(crate) fn strip(line: &[u8]) -> (Option<u64>, &[u8]) {
    let body = after_name(line);
    match time::rfc3339(body) {
        Some((ms, end)) if body.get(end) == Some(&b' ') => (Some(ms), &body[end + 1..]),
        _ => (None, body),
    }
}

/// Removes a name, spaces, a bar and a space.
fn after_name(line: &[u8]) -> &[u8] {
    let name = line
        .iter()
        .take_while(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'@'))
        .count();
    let spaces = line[name..].iter().take_while(|byte| **byte == b' ').count();
    match line[name + spaces..].strip_prefix(b"| ") {
        Some(rest) if name > 0 => rest,
        _ => line,
    }
}

/// The last time in a prefix of any kind, in Unix milliseconds. Times without a zone or a year are ignored.
pub(crate) fn time(prefix: &[u8]) -> Option<u64> {
    prefix.rsplit(|byte| *byte == b' ').find_map(|word| {
        let digits = word.iter().position(u8::is_ascii_digit)?;
        Some(time::rfc3339(&word[digits..])?.0)
    })
}

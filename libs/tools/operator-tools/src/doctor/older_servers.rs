//! Servers up to 0.1.2 report some faults only in the error text, without a code. Nothing else in `doctor` decides by the text of our
//! errors.

use kv_api::check_codes::{CLOCK_AHEAD, CLOCK_SET_BACK, DISK_HANGING, OWN_CLOCK_DIFFERS, OWN_CLOCK_SET_BACK};
use service::tasks::{BROKER_BLOCKED, FAILED};

// These are the texts of those releases, whatever today's messages say. The first match counts.

/// Faults that have had a code since 0.1.2.
const UP_TO_0_1_1: [(&str, &str); 2] =
    [("a commit has been running for", DISK_HANGING), ("ahead of that of its coordinators", CLOCK_AHEAD)];
/// Faults whose code in 0.1.2 is only `failed`.
const UP_TO_0_1_2: [(&str, &str); 4] = [
    ("the node's clock was set back", CLOCK_SET_BACK),
    ("this machine's clock was set back", OWN_CLOCK_SET_BACK),
    ("this machine's clock", OWN_CLOCK_DIFFERS),
    ("the broker has blocked publishers", BROKER_BLOCKED),
];

/// The code that the server has sent, or else the one that its error stands for.
pub(super) fn code<'a>(sent: Option<&'a str>, error: Option<&str>) -> Option<&'a str> {
    let recognise = |(text, code): (&str, &'static str)| error?.contains(text).then_some(code);
    match sent {
        None => UP_TO_0_1_1.into_iter().chain(UP_TO_0_1_2).find_map(recognise),
        Some(FAILED) => UP_TO_0_1_2.into_iter().find_map(recognise),
        Some(_) => sent,
    }
}

/// Whether the body of a rejection says that the service only accepts a restore.
pub(super) fn accepts_only_restore(body: &[u8]) -> bool {
    String::from_utf8_lossy(body).contains("FOR_RESTORE")
}

//! Shows the failing checks that leave a service ready, such as an unreachable JWT issuer or a certificate that expires soon.

use futures_util::future::join_all;
use http_client::Credentials;

use super::broker::NOTIFICATIONS_CHECK;
use super::finding::Finding;
use super::location::Location;
use super::services::{PROBE_TIMEOUT, Ready};
use crate::gateway;

pub(super) async fn examine(
    location: Location<'_>,
    running: &[(&str, u16)],
    credentials: &Credentials,
) -> Vec<Finding> {
    let client = gateway::client(credentials, PROBE_TIMEOUT);
    let fetch_ready = async |&(service, port): &(&str, u16)| {
        let response = client.get(format!("{}/ready", location.url(service, port))).send().await;
        response.ok()?.success().ok()?.json::<Ready>().await.ok()
    };
    let mut findings = Vec::new();
    for ((service, _), ready) in running.iter().zip(join_all(running.iter().map(fetch_ready)).await) {
        for (check, error) in ready.iter().flat_map(Ready::failures) {
            // The module `broker` reports a gateway's failed notification.
            if (*service, check) != ("gateway", NOTIFICATIONS_CHECK) {
                findings.push(finding(check, format!("{service}: {check}: {error}")));
            }
        }
    }
    findings
}

/// A failure is `Ill` if it will lock clients out unless an operator acts, and otherwise a hint.
fn finding(check: &str, found: String) -> Finding {
    match check {
        "jwt" => Finding::ill("check", found, "check JWT_ISSUER; a private authority belongs in JWT_CA_FILE"),
        "room" => Finding::ill(
            "check",
            found,
            "see \"The memory is full\" and \"A disk is full\" in docs/operations/operations.md",
        ),
        "quorum" => {
            Finding::hint("check", found, "keys without a quorum return 503; see the findings about the cluster")
        }
        _ if check.ends_with("certificate expiry") => {
            Finding::ill("check", found, "renew it; see docs/operations/security.md")
        }
        _ => Finding::hint("check", found, "it still serves; docs/operations/dependencies.md says what this costs"),
    }
}

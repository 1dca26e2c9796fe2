//! `dronedispatch ring rescue`. Unlike a plain request it works with the secret, because a damaged API key keeps all others from being read.

use kv_api::{DamageReport, DamagedKey, RescueAnswer, RescueBody};
use serde::Serialize;

use super::failure::Failure;
use super::kvfronts::{Kvfronts, Miss};

/// The result of the command.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(super) enum Rescue {
    Listed(DamageReport),
    Done(RescueAnswer),
}

/// Rescues a key, or lists those that need it.
pub(super) async fn run(mut kvfronts: Kvfronts, key: Option<&str>) -> Result<Rescue, Failure> {
    kvfronts.survey().await?;
    let mut report = kvfronts.damage().await.map_err(failure)?;
    report.keys.retain(|damaged| !damaged.restorable);
    let Some(key) = key else {
        return Ok(Rescue::Listed(report));
    };
    let listed = report.keys.iter().find(|damaged| damaged.key == key);
    let body = RescueBody { key: key.to_owned(), kind: listed.map(|damaged| damaged.kind).unwrap_or_default() };
    kvfronts.rescue(&body).await.map(Rescue::Done).map_err(failure)
}

fn failure(miss: Miss) -> Failure {
    match miss {
        Miss::Rejected(why) => Failure::Rejected(why),
        Miss::Unable(why) | Miss::Away(why) => Failure::Unavailable(why),
        Miss::Unclear(why) => Failure::Unknown(why),
    }
}

impl Rescue {
    pub(super) fn text(&self) -> String {
        let line = |DamagedKey { key, kind, nodes, .. }: &DamagedKey| {
            format!("{key:?} ({}) is damaged on {}\n", kind.as_str(), nodes.join(", "))
        };
        match self {
            Self::Listed(report) if report.keys.is_empty() => "no key needs a rescue\n".to_owned(),
            Self::Listed(report) => {
                let more = if report.truncated { "more keys are damaged\n" } else { "" };
                report.keys.iter().map(line).collect::<String>() + more
            }
            Self::Done(RescueAnswer { found: true, source: Some(node) }) => {
                format!("rescued from {node}; the value may be stale\n")
            }
            Self::Done(_) => "no value has survived, so the key is absent now\n".to_owned(),
        }
    }
}

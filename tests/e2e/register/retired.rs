//! Handles keys that are no longer used: reads them once more, checks their histories, and reads them again at the end.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::stream::{self, StreamExt};
use linearizability::Checker;
use reqwest::{Client, Method};
use tokio::sync::mpsc::UnboundedReceiver;

use super::faults::FRONTS;
use super::load::CLIENTS;
use super::operation::Operation;
use super::record::{Kind, Record};
use super::requests::{self, CallResult};
use super::shared::Shared;
use super::verify::verify;

/// The client number of the verifier, which reads each key when it is retired.
const VERIFIER: u32 = CLIENTS;
/// How often the verifier checks whether a retired key is still in use.
const POLL_EVERY: Duration = Duration::from_millis(20);
/// A retired key must be readable within this time, whatever fault one node has.
const READ_WITHIN: Duration = Duration::from_secs(30);
/// Number of concurrent reads at the end.
const READERS: usize = 16;

/// A checked key, and the values that it may have from then on.
#[derive(Debug)]
pub(crate) struct RetiredKey {
    name: String,
    possible: Vec<Option<u32>>,
}

/// Checks keys as they are retired, until the sender closes. Returns those whose value lasts.
pub(crate) async fn verify_all(shared: Arc<Shared>, mut retired: UnboundedReceiver<Arc<Record>>) -> Vec<RetiredKey> {
    let http = requests::client();
    let (mut checker, mut kept) = (Checker::new(), Vec::new());
    while let Some(record) = retired.recv().await {
        // A client that still has a call under way holds a reference.
        while Arc::strong_count(&record) > 1 {
            tokio::time::sleep(POLL_EVERY).await;
        }
        let last = match record.kind {
            Kind::Lock => None,
            Kind::Plain | Kind::Fenced | Kind::Expiring | Kind::Counter => match read(&shared, &http, &record).await {
                Ok(last) => Some(last),
                Err(why) => {
                    shared.fail(why);
                    return kept;
                }
            },
        };
        if let (Kind::Plain | Kind::Fenced | Kind::Counter, Some(last)) = (record.kind, last) {
            kept.push(RetiredKey { name: record.name.clone(), possible: record.possible(last) });
        }
        let run = shared.run.clone();
        let checked = tokio::task::spawn_blocking(move || {
            let result = verify(&mut checker, &run, &record);
            (checker, result)
        });
        let result;
        (checker, result) = checked.await.expect("a checker that does not panic");
        if let Err(violation) = result {
            shared.fail(violation);
            return kept;
        }
    }
    kept
}

/// Reads a retired key over any kvfront that responds, and adds the read to its history.
async fn read(shared: &Shared, http: &Client, record: &Record) -> Result<Option<u32>, String> {
    let begun = Instant::now();
    loop {
        for front in 0..FRONTS {
            let called = shared.clock.now_us();
            let result = get(shared, http, front, &record.name).await;
            shared.add(record, VERIFIER, called, &Operation::Get, &result);
            match result {
                CallResult::Response { .. } => return Ok(record.seen().value),
                result if begun.elapsed() > READ_WITHIN => {
                    return Err(format!("{} cannot be read within {READ_WITHIN:?}: {result:?}", record.name));
                }
                _ => tokio::time::sleep(POLL_EVERY).await,
            }
        }
    }
}

async fn get(shared: &Shared, http: &Client, front: usize, key: &str) -> CallResult {
    requests::call(http, Method::GET, shared.url(front, &format!("/kv/{key}")), None).await
}

/// Reads every remaining key once more: acknowledged values must still be there.
///
/// # Errors
/// The values that are lost.
pub(crate) async fn read_again(shared: &Shared, kept: Vec<RetiredKey>) -> Result<(), String> {
    let http = requests::client();
    let lost = stream::iter(kept)
        .map(|kept| {
            let http = &http;
            async move {
                let record = Record::new(0, kept.name, Kind::Plain);
                let found = read(shared, http, &record).await;
                match found {
                    Ok(found) if kept.possible.contains(&found) => None,
                    found => Some(format!("{} is {found:?}, should be one of {:?}", record.name, kept.possible)),
                }
            }
        })
        .buffer_unordered(READERS)
        .filter_map(async |lost| lost)
        .collect::<Vec<_>>()
        .await;
    if lost.is_empty() { Ok(()) } else { Err(format!("acknowledged writes are lost: {lost:#?}")) }
}

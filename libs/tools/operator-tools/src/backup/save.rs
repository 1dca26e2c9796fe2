//! The command `backup`.
//!
//! After a restore an effect may repeat, but it must not vanish. It would vanish if the backup had the caller's record of a call, but
//! not what the call did. The two services call each other, so neither records a result until both snapshots have begun. They also
//! create orders, and nothing in the KV records a call to them, so the KV is read last.

use anyhow::{Context as _, anyhow, ensure};
use domain::keys::{BACKUP_RUNNING, REMOVED_DELIVERIES};
use futures_util::future::try_join_all;
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use kv_api::ExportItem;
use kv_client::{Kv, KvError, PutOptions};
use serde::de::IgnoredAny;
use snapshot::Service;
use snapshot::client::{Client, Error, Snapshot};

use super::city::CityKeys;
use super::contents::Contents;
use super::file::{Encoder, ServicePage};
use super::scope::Scope;
use super::streams::Output;
use super::{Args, Outage, Part, Progress, REQUEST_TIMEOUT, with_retries};
use crate::ring::damage::RESCUE_KEYS;
use crate::screen;

pub(super) async fn run(args: &Args) -> anyhow::Result<()> {
    ensure!(args.includes(Part::Kv), "--parts: every backup has the KV; add `kv`");
    let scope = args.scope().unwrap_or_default();
    args.check_parts(&scope)?;
    let kv = args.connect(&scope).await?;
    scope.check_finished(&kv).await.map_err(with_rescue_advice)?;
    scope.check_surroundings(&kv).await?;
    scope.check_enclosing(&kv).await?;
    let (clients, missing) = match scope {
        Scope::Whole => find_services(args).await?,
        Scope::Prefix(_) => (Vec::new(), Vec::new()),
    };
    let mut saving = Saving {
        output: Output::open(&args.file, &scope).await?,
        scope: &scope,
        encoder: Encoder::default(),
        progress: Progress::start(),
    };
    saving.add_services(&clients).await?;
    saving.add_keys(&kv).await.map_err(with_rescue_advice)?;
    // A restore may have begun meanwhile.
    scope.check_enclosing(&kv).await?;
    // It is probably misspelt, and a scheduled backup must not hide that.
    ensure!(scope.is_whole() || saving.progress.keys > 0, "no backup was written: no key has {scope}");

    let (trailer, contents) = saving.encoder.finish()?;
    saving.output.write(&trailer).await?;
    let is_stdout = saving.output.is_stdout;
    saving.output.finish(&contents).await?;
    let without: String = missing.iter().map(|service| format!("; without {service}")).collect();
    let summary = format!("saved {}{}{without}", saving.progress, scope.suffix());
    summarize(&summary, is_stdout, &scope, &contents)
}

/// Names the ways to save a KV whose outage has outlasted all retries.
fn with_rescue_advice(error: anyhow::Error) -> anyhow::Error {
    if error.downcast_ref().is_some_and(KvError::is_outage) {
        anyhow!(
            "{error:#}. If a quorum of kvstores is lost for good, save the survivors with --from-nodes. That also saves \
             what is readable if keys are damaged; {RESCUE_KEYS}"
        )
    } else {
        error
    }
}

/// Prints what was saved and what was not. `is_stdout` says that the backup itself went to standard output.
pub(super) fn summarize(summary: &str, is_stdout: bool, scope: &Scope, contents: &Contents) -> anyhow::Result<()> {
    if is_stdout {
        screen::complain(summary);
    } else {
        screen::answer(&format!("{summary}\n"))?;
    }
    if scope.is_whole() {
        screen::complain(&contents.not_included());
    }
    contents.warnings(scope).for_each(|warning| screen::complain(&warning));
    Ok(())
}

/// The services that respond, and those that do not. An installation need not have them.
async fn find_services(args: &Args) -> anyhow::Result<(Vec<Client>, Vec<Service>)> {
    let (mut clients, mut missing) = (Vec::new(), Vec::new());
    for service in Service::ALL.into_iter().filter(|service| args.includes(*service)) {
        match args.find(service).await {
            Ok((client, _)) => clients.push(client),
            Err(error) if args.requires(service) => return Err(error.context("no backup was written")),
            Err(error) => {
                screen::complain(&format!(
                    "warning: {error:#}. Its data are not saved; `--parts` names what this installation has"
                ));
                missing.push(service);
            }
        }
    }
    Ok((clients, missing))
}

/// A failed call to a service.
#[derive(Debug, thiserror::Error)]
#[error("the {0} service")]
struct Failed(Service, #[source] Error);

impl Outage for Failed {
    fn is_outage(&self) -> bool {
        self.1.is_outage()
    }
}

/// Begins all snapshots while no service records a result.
async fn begin_snapshots(clients: &[Client]) -> Result<Vec<(Service, Snapshot)>, Failed> {
    let mut holds = Vec::new();
    // One service alone has nobody to be consistent with. Holds are taken in order, so that two backups cannot block each other.
    for client in clients.iter().filter(|_| clients.len() > 1) {
        let service = client.service();
        holds.push((service, client.hold().await.map_err(|error| Failed(service, error))?));
    }
    let snapshots = try_join_all(clients.iter().map(|client| async {
        let service = client.service();
        Ok((service, client.snapshot().await.map_err(|error| Failed(service, error))?))
    }))
    .await?;
    for (service, hold) in holds {
        hold.release().await.map_err(|error| Failed(service, error))?;
    }
    Ok(snapshots)
}

struct Saving<'a> {
    scope: &'a Scope,
    output: Output,
    encoder: Encoder,
    progress: Progress,
}

impl Saving<'_> {
    /// Writes the header and the rows. A service that was never used is left out, so that a restore does not need it.
    async fn add_services(&mut self, clients: &[Client]) -> anyhow::Result<()> {
        let mut snapshots = with_retries(|| begin_snapshots(clients)).await?;
        snapshots.retain(|(_, snapshot)| !snapshot.head.is_empty);
        let versions = snapshots.iter().map(|(service, snapshot)| (*service, snapshot.head.version));
        self.output.write(&self.encoder.header(self.scope, versions.collect())?).await?;
        // They are read in turns, because a server closes a response that nobody reads.
        let mut pages = stream::select_all(snapshots.into_iter().map(|(service, snapshot)| {
            let pages = stream::try_unfold(snapshot, move |mut snapshot| async move {
                let page = snapshot.next().await.map_err(|error| Failed(service, error))?;
                Ok::<_, Failed>(page.map(|page| (ServicePage { service, page }, snapshot)))
            });
            pages.boxed_local()
        }));
        while let Some(page) = pages.try_next().await? {
            self.output.write(&self.encoder.page(&page)?).await?;
            self.progress.add(0, page.page.rows.len());
        }
        Ok(())
    }

    async fn add_keys(&mut self, kv: &Kv) -> anyhow::Result<()> {
        let scope = self.scope;
        // No prefix has both the orders and the count of the removed ones.
        let removes_orders =
            scope.is_whole() && with_retries(|| kv.get::<IgnoredAny>(REMOVED_DELIVERIES)).await?.is_some();
        let mut city = CityKeys::default();
        let mut next = Some(String::new());
        while let Some(after) = next {
            if removes_orders || city.has_chunks() {
                let options = PutOptions { ttl: Some(REQUEST_TIMEOUT), fence: None };
                // A failure is ignored: a KV that accepts no writes cannot remove orders or chunks either, and the backup must still run.
                let _ = kv.put_with(BACKUP_RUNNING, &true, options).await;
            }
            let mut page =
                with_retries(|| kv.export_prefix(scope.prefix(), &after)).await.context("no backup was written")?;
            check_prefix(&page.items, scope)?;
            page.items.retain(|item| scope.contains(&item.key) && !(removes_orders && item.key == BACKUP_RUNNING));
            page.items.iter().for_each(|item| city.add(item));
            self.output.write(&self.encoder.keys(&page.items)?).await?;
            // A prefix that has only markers is empty, and must not replace the last good backup.
            let is_key = |item: &&ExportItem| !kv_consul::is_delete_marker(&item.key, item.value.get());
            self.progress.add(page.items.iter().filter(is_key).count(), 0);
            next = page.next;
        }
        city.check(kv).await.context("no backup was written")
    }
}

/// Fails if the export has ignored the prefix.
fn check_prefix(items: &[ExportItem], scope: &Scope) -> anyhow::Result<()> {
    ensure!(
        items.iter().all(|item| item.key.starts_with(scope.prefix())),
        "no backup was written: GET /export returned keys without {scope}. Upgrade kvfront, and let no proxy remove the query"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::scope::tests::prefix;

    #[test]
    fn an_outage_names_both_rescues() {
        let error = anyhow!(KvError::Unavailable { detail: "no quorum".to_owned() }).context("no backup was written");
        let text = with_rescue_advice(error).to_string();
        assert!(text.contains("--from-nodes") && text.contains("ring rescue"), "{text}");
    }

    #[test]
    fn an_export_that_ignores_the_prefix_is_an_error() {
        let items = [serde_json::from_str(r#"{"key":"web:1","value":1}"#).unwrap()];
        assert!(check_prefix(&items, &prefix("app:")).is_err());
        assert!(check_prefix(&items, &prefix("web:")).is_ok() && check_prefix(&items, &Scope::Whole).is_ok());
    }
}

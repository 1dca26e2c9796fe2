//! The command `restore`.
//!
//! It first checks the file and every part, so that it changes nothing if one of them does not fit. Then it marks all parts as
//! unfinished, which keeps the services from running on them, writes the data, and removes the marks.

use std::collections::BTreeMap;

use anyhow::{Context as _, anyhow, ensure};
use domain::keys::{DELIVERY_PREFIX, OPEN_PREFIX};
use http_client::{Options, Response, StatusCode};
use kv_client::KvError;
use serde::Deserialize;
use service::settings::switch;
use snapshot::Service;
use snapshot::client::Client;
use snapshot::protocol::{Begin, Finish, Rows};

use super::file::{Backup, Entry, ServicePage};
use super::keys::{KvRestore, NotEmpty};
use super::real_fleet;
use super::rescue::RISKS;
use super::scope::Scope;
use super::streams::open_input;
use super::{Args, Part, Progress, REQUEST_TIMEOUT, with_retries};
use crate::connection::Effect;
use crate::screen;

const HOW_TO_START: &str =
    "start it with FOR_RESTORE=1, as the full build's `dronedispatch --kv-only` does, or leave it out with `--parts`";
const IS_OPEN: &str = "the backup is of a closed installation, and this one is open to everybody. Start it with --secure or \
    SECURE=1, and with the secret of the saved installation";

/// The parts that will be written.
struct Plan {
    backup: Backup,
    scope: Scope,
    kv: Option<KvRestore>,
    services: BTreeMap<Service, Client>,
    /// Whether it writes keys that decide where drones fly.
    concerns_fleet: bool,
}

pub(super) async fn run(args: &Args) -> anyhow::Result<()> {
    let mut progress = Progress::start();
    let plan = Plan::check(args).await;
    let mut plan = plan.with_context(|| format!("nothing was restored from {:?}", args.file))?;
    let written = plan.write(&mut progress).await;
    let has_stopped_fleet = written.context("the restore is incomplete; fix the cause and run it again")?;

    let skipped = plan.kv.as_ref().map(KvRestore::skipped).unwrap_or_default();
    let without: String = plan.omitted(args).iter().map(|part| format!("; without {part}")).collect();
    screen::answer(&format!("restored {progress}{}{skipped}{without}\n", plan.scope.suffix()))?;
    if plan.scope.is_whole() {
        advise_on_start(args, &plan).await;
    }
    if let Some(kv) = plan.kv.as_ref().filter(|_| has_stopped_fleet) {
        screen::complain(&real_fleet::advice(kv.kv(), plan.backup.begun_at_ms()).await);
    }
    Ok(())
}

async fn advise_on_start(args: &Args, plan: &Plan) {
    screen::complain(&plan.backup.contents.not_included());
    if plan.kv.is_some()
        && let Err(error) = check_api_keys(args, &plan.backup).await
    {
        screen::complain(&format!("warning: {error:#}"));
    }
    if !plan.services.is_empty() {
        screen::complain("Start everything as usual, without FOR_RESTORE or --kv-only.");
    }
}

impl Plan {
    async fn check(args: &Args) -> anyhow::Result<Self> {
        let backup = Backup::verify(open_input(&args.file).await?)?;
        let scope = args.scope().unwrap_or_else(|| backup.scope().clone());
        args.check_parts(&scope)?;
        let concerns_fleet = scope.is_whole() || check_covered(&backup, &scope)?;
        if args.includes(Part::Kv) {
            backup.contents.warnings(&scope).for_each(|warning| screen::complain(&warning));
            if backup.is_rescued() {
                screen::complain(&format!("warning: {RISKS}"));
            }
        }
        // Services are looked for beside the KV. Without its address they need their own, and connecting to the KV fails below.
        if let Ok(target) = args.target(&scope) {
            target.confirm(Effect::Destructive).await?;
        }
        let kv = if args.includes(Part::Kv) {
            let kv = KvRestore::check(args.connect_quietly(&scope).await?, backup.trailer, scope.clone()).await;
            let kv = kv.map_err(|error| with_other_parts(error, &backup))?;
            check_stays_closed(args, &backup, &scope).await?;
            Some(kv)
        } else {
            None
        };
        let mut services = BTreeMap::new();
        for service in Service::ALL.into_iter().filter(|_| scope.is_whole()) {
            match backup.services().get(&service) {
                Some(version) if args.includes(service) => {
                    let client = check_service(args, &backup, service, *version).await?;
                    services.extend(client.map(|client| (service, client)));
                }
                Some(_) => screen::complain(&format!("note: `--parts` leaves out the data of the {service} service")),
                None if args.requires(service) => {
                    screen::complain(&format!("note: the backup has no data of the {service} service"));
                }
                None => {}
            }
        }
        Ok(Self { backup, scope, kv, services, concerns_fleet })
    }

    /// The parts of the file that `--parts` leaves out.
    fn omitted(&self, args: &Args) -> Vec<String> {
        let kv = self.kv.is_none().then(|| "kv".to_owned());
        let services = self.backup.services().keys().filter(|service| !args.includes(**service));
        kv.into_iter().chain(services.map(ToString::to_string)).collect()
    }

    /// Returns whether it has stopped the fleet.
    async fn write(&mut self, progress: &mut Progress) -> anyhow::Result<bool> {
        let backup = self.backup.id();
        // Everything keeps running while a prefix is restored.
        if !self.scope.is_whole() {
            self.stop_real_fleet().await?;
        }
        if let Some(kv) = &self.kv {
            kv.begin().await?;
        }
        for (service, client) in &self.services {
            let begin = Begin { backup: backup.clone(), version: self.backup.services()[service] };
            with_retries(|| client.begin(&begin)).await.context(*service)?;
        }
        if let Some(kv) = &mut self.kv {
            kv.write(self.backup.read()?, progress).await?;
        }
        self.write_rows(progress).await?;
        for (service, client) in &self.services {
            let finish =
                Finish { backup: backup.clone(), rows: self.backup.contents.rows.get(service).copied().unwrap_or(0) };
            with_retries(|| client.finish(&finish)).await.context(*service)?;
        }
        // The mark of an unfinished restore still keeps the services from flying.
        let has_stopped_fleet = self.stop_real_fleet().await?;
        if let Some(kv) = &self.kv {
            kv.finish().await?;
        }
        Ok(has_stopped_fleet)
    }

    async fn stop_real_fleet(&self) -> anyhow::Result<bool> {
        let Some(kv) = self.kv.as_ref().filter(|_| self.concerns_fleet) else {
            return Ok(false);
        };
        let stopped = real_fleet::stop(kv.kv(), self.backup.begun_at_ms()).await;
        stopped
            .context("these keys decide where drones fly, so a real fleet must be stopped, which needs the role admin")
    }

    async fn write_rows(&self, progress: &mut Progress) -> anyhow::Result<()> {
        let (mut reader, mut sent) = (self.backup.read()?, BTreeMap::<Service, u64>::new());
        // All pages come before the first key.
        while let Some(Entry::Page(ServicePage { service, page })) = reader.next()? {
            let Some(client) = self.services.get(&service) else {
                continue;
            };
            let (offset, count) = (sent.entry(service).or_default(), page.rows.len());
            let rows = Rows { backup: self.backup.id(), offset: *offset, page };
            with_retries(|| client.add(&rows)).await.context(service)?;
            *offset += count as u64;
            progress.add(0, count);
        }
        Ok(())
    }
}

/// Fails unless the backup has the keys of a prefix, and at least one. Returns whether any of them concerns the fleet.
fn check_covered(backup: &Backup, scope: &Scope) -> anyhow::Result<bool> {
    ensure!(backup.scope().covers(scope), "it is a backup of {} only, which does not cover {scope}", backup.scope());
    let (mut reader, mark_key) = (backup.read()?, scope.mark_key());
    let (mut has_keys, mut has_orders, mut concerns_fleet) = (false, false, false);
    while let Some(item) = reader.next_key(scope)? {
        if item.key != mark_key {
            has_keys = true;
            has_orders |= item.key.starts_with(DELIVERY_PREFIX);
            concerns_fleet |= real_fleet::is_concerned(&item.key);
        }
    }
    ensure!(has_keys, "it has no key with {scope}");
    if has_orders {
        screen::complain(&format!(
            "warning: {scope} has orders, but not their entries under {OPEN_PREFIX}, without which no dispatcher finds an open order. \
             Restore orders from a whole backup, without --prefix"
        ));
    }
    Ok(concerns_fleet)
}

/// Names the parts that can be restored beside a KV that has data.
fn with_other_parts(error: anyhow::Error, backup: &Backup) -> anyhow::Error {
    let parts: Vec<_> = backup.services().keys().map(ToString::to_string).collect();
    if parts.is_empty() || !error.is::<NotEmpty>() {
        return error;
    }
    anyhow!("{error}. If the KV is restored already, restore the rest with `--parts {}`", parts.join(","))
}

/// Rejects the backup of a closed installation if this one is open, unless `SECURE=0` asks for that.
async fn check_stays_closed(args: &Args, backup: &Backup, scope: &Scope) -> anyhow::Result<()> {
    let is_open_wanted = std::env::var("SECURE").is_ok_and(|text| switch(&text) == Ok(false));
    // Existing scripts restore format 1 without `SECURE=0`, so it only gets the warning of `check_api_keys`.
    if !backup.contents.is_closed || backup.is_keys_only() || is_open_wanted {
        return Ok(());
    }
    let response = request_keys(args, scope).await.context("cannot tell whether this installation is closed")?;
    ensure!(
        response.status() != StatusCode::NOT_FOUND,
        "{IS_OPEN}. To serve its data without keys, set SECURE=0 for `restore`"
    );
    Ok(())
}

/// The client of a service that is ready for its rows; `None` if an earlier run has restored them.
async fn check_service(
    args: &Args,
    backup: &Backup,
    service: Service,
    version: usize,
) -> anyhow::Result<Option<Client>> {
    let found = args.find(service).await;
    let (client, status) = found.with_context(|| format!("it has data of the {service} service; {HOW_TO_START}"))?;
    if let Some(last) = &status.restore
        && last.is_finished
        && last.backup == backup.id()
    {
        screen::complain(&format!(
            "note: this backup was restored into the {service} service before; its data are kept as they are"
        ));
        return Ok(None);
    }
    ensure!(
        status.is_empty || status.restore.is_some_and(|last| !last.is_finished),
        "the database of the {service} service has data; expected an empty one. To keep its data, leave it out with `--parts`"
    );
    ensure!(
        version <= status.version,
        "its tables of the {service} service have version {version}, and that program knows {}; use a newer program",
        status.version
    );
    ensure!(status.accepts_restore, "the {service} service does not accept a restore; {HOW_TO_START}");
    Ok(Some(client))
}

/// Checks that a closed installation is closed again, and that its API keys count. A server lists only those that were made with its secret.
async fn check_api_keys(args: &Args, backup: &Backup) -> anyhow::Result<()> {
    #[derive(Deserialize)]
    struct Keys {
        items: Vec<Key>,
    }
    #[derive(Deserialize)]
    struct Key {
        id: String,
    }
    let restored = &backup.contents.api_keys;
    if !backup.contents.is_closed {
        return Ok(());
    }
    let unchecked = "the restored API keys could not be checked";
    let response = request_keys(args, &Scope::Whole).await.context(unchecked)?;
    ensure!(response.status() != StatusCode::NOT_FOUND, IS_OPEN);
    let keys: Keys = response.success().context(unchecked)?.json().await.context(unchecked)?;
    ensure!(
        restored.is_empty() || keys.items.iter().any(|key| restored.contains(&key.id)),
        "the restored API keys and the audit log were made with another secret than this installation has, so all those keys \
         are rejected. Restart it with the secret of the saved installation (SECRET, or `secret` in the data folder), or make new keys"
    );
    Ok(())
}

/// Sends `GET /keys`, to which an open installation responds with 404.
async fn request_keys(args: &Args, scope: &Scope) -> anyhow::Result<Response> {
    let urls = args.kv_url(scope)?;
    let options = Options::new(REQUEST_TIMEOUT, REQUEST_TIMEOUT);
    let client = kv_client::kvfront_client(urls.split(','), &args.credentials(&urls)?, options);
    Ok(with_retries(|| list_keys(&client, &urls)).await?)
}

/// The response of the first kvfront that can read the API keys.
async fn list_keys(client: &http_client::Client, urls: &str) -> Result<Response, KvError> {
    let mut detail = String::new();
    for url in urls.split(',').map(|url| url.trim().trim_end_matches('/')) {
        detail = match client.get(format!("{url}/keys")).send().await {
            Ok(response) if !response.status().is_server_error() => return Ok(response),
            Ok(response) => format!("GET /keys: {}", response.status()),
            Err(error) => format!("GET /keys: {error}"),
        };
    }
    Err(KvError::Unavailable { detail })
}

//! `--city`: the city is in the KV before any other service starts, so that nothing begins in the default one.

use access::Access;
use anyhow::Context as _;
use operator_tools::city::start::StartingCity;

use super::wiring::settings;
use crate::cli::up::UpArgs;
use crate::status;

/// Reads and checks the files, if there are any.
pub(super) fn read(args: &UpArgs) -> anyhow::Result<Option<StartingCity>> {
    if args.city.is_empty() && args.layers.is_empty() {
        return Ok(None);
    }
    let gateway: gateway::Config = settings("gateway", [])?;
    StartingCity::read(&args.city, &args.layers, gateway.zones()?, gateway.battery_per_km)
        .map(Some)
        .context(if args.layers.is_empty() { "--city" } else { "the city" })
}

pub(super) async fn store(city: StartingCity, args: &UpArgs, access: &Access, kv_urls: &str) -> anyhow::Result<()> {
    let kv = access.kv(kv_urls, kv_client::Options::default())?;
    let outcome = city.store(&kv, &args.data_dir).await;
    status::say(&outcome.context("the city cannot be stored (--city)")?);
    Ok(())
}

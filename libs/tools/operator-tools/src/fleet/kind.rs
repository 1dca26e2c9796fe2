//! `fleet demo` and `fleet real`: whether the data are [real](domain::fleet_kind).

use anyhow::ensure;
use domain::fleet_kind::{DEMO_COMMAND, FleetKind, KindRequest, KindResponse};
use http_client::Method;

use crate::gateway::Gateway;

const PATH: &str = "/fleet/kind";

pub(super) async fn get(api: &Gateway) -> anyhow::Result<FleetKind> {
    Ok(api.get::<KindResponse>(PATH).await?.kind)
}

pub(super) async fn set(api: &Gateway, kind: FleetKind, simulate_open_orders: bool) -> anyhow::Result<KindResponse> {
    let response: KindResponse = api.send(Method::PUT, PATH, &KindRequest { kind, simulate_open_orders }).await?;
    ensure!(response.kind == kind, "the kind of the data changed back at once; does one of your drones still report?");
    Ok(response)
}

pub(super) fn line(kind: FleetKind) -> String {
    match kind {
        FleetKind::Demo => "data: demo\n".to_owned(),
        FleetKind::Real => format!("data: real, so nothing is simulated or made up; `{DEMO_COMMAND}` changes that\n"),
    }
}

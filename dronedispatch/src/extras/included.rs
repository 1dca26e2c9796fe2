//! The full build: all tools, and the distributor and the workflow service, which the rest of the system can do without.

use std::path::Path;

pub(crate) use ::{dispatch_bench, kv_bench};
pub(crate) use operator_tools::{audit, backup, certs, doctor, receive, slo, slo_watch, top, webhooks, workflow};
use service::net::BindError;
use service::{Running, Shutdown};
use tokio::net::TcpListener;

use super::{DISTRIBUTOR_DB, SECRETS_KEY, WORKFLOW_DB};
use crate::cli::up::UpArgs;
use crate::ports::{ServiceListeners, url};
use crate::status;
use crate::system::layer::Layer;
use crate::system::wiring::{Services, door, settings};

/// The paths below `/api/v1` that lead to the workflow service. The others lead to the distributor.
const WORKFLOW_PATHS: [&str; 5] =
    ["/workflows", "/workflow-definitions", "/events", "/services", "/metrics/performance"];

/// What this build lacks.
pub(crate) const NOTICE: Option<&str> = None;

/// This build can use any data folder.
pub(crate) fn check_data_dir(_: &Path) -> anyhow::Result<()> {
    Ok(())
}

impl Services<'_> {
    fn distributor_settings(&self, args: &UpArgs) -> anyhow::Result<distributor::Config> {
        let file = |name: &str| args.data_dir.join(name).into_os_string();
        let mut config: distributor::Config = settings(
            "distributor",
            [
                ("--kv-url", self.kv_url.into()),
                ("--db-file", file(DISTRIBUTOR_DB)),
                ("--secrets-key-file", file(SECRETS_KEY)),
            ],
        )?;
        // `dronedispatch receive` and the user's own programs run on this machine. Customers do not get this default, and an
        // ALLOW_NETS that is set replaces it, also an empty one.
        if ["ALLOW_NETS", "STAFF_NETS"].iter().all(|name| std::env::var_os(name).is_none()) {
            config.staff_nets = vec!["127.0.0.0/8".parse()?, "::1/128".parse()?];
        }
        config.door = door(args, None);
        config.for_restore |= args.kv_only;
        Ok(config)
    }

    fn workflow_settings(
        &self,
        args: &UpArgs,
        distributor: Option<&str>,
        own: &str,
    ) -> anyhow::Result<::workflow::Config> {
        // Services that call back have no certificate, and only lb lets them in without one.
        let own = if self.access.tls().is_mutual() { self.lb_url } else { own };
        let mut services = vec![format!("gateway={}", self.lb_url), format!("workflow={own}/api/v1")];
        services.extend(distributor.map(|url| format!("distributor={url}/api/v1")));
        let file = |name: &str| args.data_dir.join(name).into_os_string();
        let mut config: ::workflow::Config = settings(
            "workflow",
            [
                ("--db-file", file(WORKFLOW_DB)),
                ("--kv-url", self.kv_url.into()),
                ("--secrets-key-file", file(SECRETS_KEY)),
            ],
        )?;
        // Services that the user configured take precedence, because the first entry for a name wins.
        config.services.extend(services);
        config.door = door(args, None);
        config.for_restore |= args.kv_only;
        Ok(config)
    }

    /// Starts the optional services, unless their ports are taken. Returns lb's routes to them.
    pub(crate) fn start_optional(
        &self,
        args: &UpArgs,
        distributor: Result<TcpListener, BindError>,
        workflow: Result<TcpListener, BindError>,
    ) -> anyhow::Result<(Layer, Vec<lb::PathRoute>)> {
        let (mut layer, mut routes) = (Layer::new(), Vec::new());
        layer.closes_databases = true;
        let mut lead = |prefix: &str, url: &str| -> anyhow::Result<()> {
            let route = lb::PathRoute::parse(&format!("/api/v1{prefix}={url}"));
            routes.push(route.map_err(anyhow::Error::msg)?);
            Ok(())
        };
        let say = |name: &str, error: BindError| {
            status::say_error(&format!("{:#}; the system runs without the {name}", anyhow::Error::from(error)));
        };
        let mut distributor_url = None;
        match distributor {
            Ok(listener) => {
                let url = url(&listener)?;
                lead("", &url)?;
                let config = self.distributor_settings(args)?;
                layer.start("distributor", |stop| {
                    Box::pin(without_failing("distributor", distributor::run(config, listener, stop.clone()), stop))
                });
                distributor_url = Some(url);
            }
            Err(error) => say("distributor", error),
        }
        match workflow {
            Ok(listener) => {
                let url = url(&listener)?;
                for prefix in WORKFLOW_PATHS {
                    lead(prefix, &url)?;
                }
                let config = self.workflow_settings(args, distributor_url.as_deref(), &url)?;
                layer.start("workflow", |stop| {
                    Box::pin(without_failing("workflow", ::workflow::run(config, listener, stop.clone()), stop))
                });
            }
            Err(error) => say("workflow service", error),
        }
        Ok((layer, routes))
    }

    /// Starts the optional services beside the KV alone, where they only accept a restore. Also returns their addresses, for people.
    pub(crate) fn start_for_restore(
        &self,
        args: &UpArgs,
        listeners: ServiceListeners,
    ) -> anyhow::Result<(Layer, String)> {
        let mut addresses = String::new();
        for (name, listener) in [("distributor", &listeners.distributor), ("workflow", &listeners.workflow)] {
            if let Ok(listener) = listener {
                addresses += &format!("  {name:<12} {}   (only for backup and restore)\n", url(listener)?);
            }
        }
        let (layer, _) = self.start_optional(args, listeners.distributor, listeners.workflow)?;
        Ok((layer, addresses))
    }
}

/// Runs a service that the others can do without. If it fails, a message says so, and the system goes on.
async fn without_failing(name: &str, service: Running, stop: Shutdown) -> anyhow::Result<()> {
    if let Err(error) = service.await {
        status::say_error(&format!("{name}: {error:#}; the system runs without it"));
        stop.stopped().await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::WORKFLOW_PATHS;

    #[test]
    fn every_shipped_routes_setting_leads_the_same_paths_to_the_workflow_service() {
        for file in [
            include_str!("../../../compose.yml"),
            include_str!("../../../deploy/kubernetes/kustomization.yaml"),
            include_str!("../../../deploy/systemd/dronedispatch-lb.service"),
        ] {
            let joined = file.replace("\\\n", "");
            let line = joined.lines().find(|line| line.contains("ROUTES")).unwrap();
            let routes = line.trim_end_matches('"').split(',').map(str::trim);
            let paths: Vec<&str> = routes
                .filter(|route| route.ends_with(":8400"))
                .map(|route| route.strip_prefix("/api/v1").unwrap().split_once('=').unwrap().0)
                .collect();
            assert_eq!(paths, WORKFLOW_PATHS, "{line}");
        }
    }
}

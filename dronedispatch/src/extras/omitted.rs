//! The demo build: each omitted command and route says how to get it.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use anyhow::ensure;
use axum::Router;
use service::http::{ApiError, serve_router};
use service::net::BindError;
use service::settings::exit_with;
use tokio::net::TcpListener;

use super::{DISTRIBUTOR_DB, SECRETS_KEY, WORKFLOW_DB};
use crate::cli::up::UpArgs;
use crate::ports::{ServiceListeners, url};
use crate::system::layer::Layer;
use crate::system::wiring::Services;

/// What this build lacks.
pub(crate) const NOTICE: Option<&str> = Some(
    "This demo build has no webhooks, workflows, backup or restore, and fewer tools; `cargo run --release` has everything.",
);

fn lacks(what: &str) -> String {
    format!("this demo build has no {what}; use the full build: cargo run --release")
}

/// Not in this demo build
#[derive(Debug, clap::Args)]
#[command(disable_help_flag = true)]
pub struct AnyArgs {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, hide = true)]
    words: Vec<OsString>,
}

/// Declares a module for each tool, whose entry points only print an error.
macro_rules! omitted {
    ($($tool:ident { $($entry:ident($args:ident): $command:literal),+ } -> $result:ty;)+) => {$(
        pub(crate) mod $tool {$(
            pub(crate) use super::AnyArgs as $args;

            pub(crate) fn $entry(_: &$args) -> $result {
                super::exit_with(&super::lacks(concat!("command `", $command, "`")))
            }
        )+}
    )+};
}

omitted! {
    audit { main(Args): "audit" } -> super::ExitCode;
    backup { backup(SaveArgs): "backup", restore(Args): "restore" } -> super::ExitCode;
    certs { main(Args): "certs" } -> super::ExitCode;
    dispatch_bench { main(Args): "simulate" } -> anyhow::Result<()>;
    doctor { main(Args): "doctor" } -> super::ExitCode;
    kv_bench { main(Args): "bench" } -> anyhow::Result<()>;
    receive { main(Args): "receive" } -> super::ExitCode;
    slo { main(Args): "slo" } -> super::ExitCode;
    slo_watch { main(Args): "slo-watch" } -> super::ExitCode;
    top { main(Args): "top" } -> super::ExitCode;
    webhooks { main(Args): "webhooks" } -> super::ExitCode;
    workflow { main(Args): "workflow" } -> super::ExitCode;
}

/// Rejects the folder of a full installation. Its orders would go on without their webhooks and workflows, and a backup of the
/// running system would lack both.
pub(crate) fn check_data_dir(folder: &Path) -> anyhow::Result<()> {
    for name in [DISTRIBUTOR_DB, WORKFLOW_DB, SECRETS_KEY] {
        ensure!(
            !folder.join(name).exists(),
            "the data folder {} belongs to a full installation (it has {name}), and {}, or another folder with --data-dir",
            folder.display(),
            lacks("webhooks or workflows")
        );
    }
    // On PostgreSQL, the services may have left no file.
    for name in ["DATABASE_URL", "DATABASE_URL_FILE", "DB_HOST"] {
        ensure!(
            std::env::var_os(name).is_none_or(|value| value.is_empty()),
            "{name} names the database of a full installation, and {}, or unset it",
            lacks("webhooks or workflows")
        );
    }
    Ok(())
}

impl Services<'_> {
    /// Responds in place of both services. Clients take the status 404 for an installation without them.
    pub(crate) fn start_optional(
        &self,
        _: &UpArgs,
        distributor: Result<TcpListener, BindError>,
        workflow: Result<TcpListener, BindError>,
    ) -> anyhow::Result<(Layer, Vec<lb::PathRoute>)> {
        let (mut layer, mut routes) = (Layer::new(), Vec::new());
        if let Ok(listener) = distributor.or(workflow) {
            let route = lb::PathRoute::parse(&format!("/api/v1={}", url(&listener)?));
            routes.push(route.map_err(anyhow::Error::msg)?);
            let router = Router::new().fallback(async || ApiError::not_found(lacks("webhooks, reports or workflows")));
            let mut limits = self.access.limits();
            // It responds in place of other services.
            limits.service = None;
            layer.start("notice", |stop| {
                Box::pin(async {
                    serve_router(listener, router, limits, stop).await;
                    Ok(())
                })
            });
        }
        Ok((layer, routes))
    }

    /// Nothing runs beside the KV, so a backup that has webhooks or workflows cannot be restored.
    pub(crate) fn start_for_restore(&self, _: &UpArgs, _: ServiceListeners) -> anyhow::Result<(Layer, String)> {
        Ok((Layer::new(), String::new()))
    }
}

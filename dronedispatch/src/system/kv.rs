//! Starts the kvstores and the kvfronts.

use std::net::SocketAddr;
use std::time::Duration;

use access::Access;
use http_client::{Client, Credentials, Options};
use tokio::net::TcpListener;

use super::layer::Layer;
use super::wiring::{door, settings};
use super::{ASK_TIMEOUT, Switchboard, switch};
use crate::chaos::fourth::{self, Fourth};
use crate::chaos::growth::Growth;
use crate::chaos::{self, practice};
use crate::cli::up::UpArgs;
use crate::ports::{self, FOURTH_KVSTORE, KVSTORES, url};
use crate::ring::RingClient;

/// How long kvfront may take to begin a change of the ring: it probes every node first.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// The open listeners of the KV.
pub(super) struct KvListeners {
    /// One per name of [`KVSTORES`]; none with etcd.
    pub(super) stores: Vec<TcpListener>,
    /// See [`open_fourth`].
    pub(super) fourth: Option<TcpListener>,
    pub(super) fronts: [TcpListener; 2],
}

/// Opens the port of the fourth kvstore, if the data folder has one. It may be in the ring, so it starts without `CHAOS` too.
pub(super) async fn open_fourth(args: &UpArgs) -> anyhow::Result<Option<TcpListener>> {
    if args.etcd().is_some() || !fourth::is_kept_in(&args.data_dir) {
        return Ok(None);
    }
    Ok(Some(ports::open_at(FOURTH_KVSTORE, fourth_addr(args)).await?))
}

fn fourth_addr(args: &UpArgs) -> SocketAddr {
    ports::fourth_addr(args.bind, args.port_base)
}

/// Returns the layers in the order in which they stop.
pub(super) fn start(
    args: &UpArgs,
    listeners: KvListeners,
    kv_urls: &str,
    access: &Access,
    mut board: Option<&mut Switchboard>,
) -> anyhow::Result<Vec<Layer>> {
    let mut front_config = front_settings(args, &listeners)?;
    let mut stores: Vec<_> = KVSTORES.into_iter().zip(listeners.stores).collect();
    let mut nodes = Layer::new();
    if let Some(board) = board.as_deref_mut().filter(|_| args.etcd().is_none()) {
        let config = store_settings(args, FOURTH_KVSTORE, kv_urls)?;
        let mut node = Fourth::new(config, &args.data_dir, fourth_addr(args));
        if let Some(listener) = listeners.fourth {
            node.run_on(listener)?;
        }
        let kv = access.kv(kv_urls, kv_client::Options::default())?;
        let practice_keys = practice::keys_for(front_config.repair_keys_per_sec);
        let (growth, grower) = Growth::new(node, ring_as_admin(access, kv_urls), kv, practice_keys);
        board.growth = Some(growth);
        nodes.start(FOURTH_KVSTORE, |stop| Box::pin(grower.run(stop)));
    } else {
        stores.extend(listeners.fourth.map(|listener| (FOURTH_KVSTORE, listener)));
    }
    for (name, listener) in stores {
        let mut config = store_settings(args, name, kv_urls)?;
        let (names, database) = ((name.to_owned(), "kvstore"), Some(config.db_file.clone()));
        let switch = switch(&mut board, names, &listener, chaos::STORE_ACTIONS, database)?;
        config.door = door(args, switch.as_ref());
        nodes
            .start_switched(name, listener, switch, move |listener, stop| kvstore::run(config.clone(), listener, stop));
    }
    let mut coordinator = Layer::new();
    for (name, listener) in ["kvfront", "kvfront_2"].into_iter().zip(listeners.fronts) {
        let mut config = front_config.clone();
        // Only the first one can have the port.
        front_config.consul_listen = None;
        let names = (name.to_owned(), "kvfront");
        let switch = switch(&mut board, names, &listener, chaos::SERVICE_ACTIONS, None)?;
        config.door = door(args, switch.as_ref());
        coordinator
            .start_switched(name, listener, switch, move |listener, stop| kvfront::run(config.clone(), listener, stop));
    }
    Ok(vec![coordinator, nodes])
}

fn store_settings(args: &UpArgs, name: &str, kv_urls: &str) -> anyhow::Result<kvstore::Config> {
    let db_file = args.data_dir.join(name).with_extension("db");
    let mut config: kvstore::Config = settings("kvstore", [("--db-file", db_file.into_os_string())])?;
    config.door = door(args, None);
    config.kv_url = Some(kv_urls.to_owned());
    Ok(config)
}

fn front_settings(args: &UpArgs, listeners: &KvListeners) -> anyhow::Result<kvfront::Config> {
    // The names keep each key on its nodes, even if the ports change between starts.
    let named = |(name, store)| url(store).map(|url| format!("{name}={url}"));
    let backends = KVSTORES.into_iter().zip(&listeners.stores).map(named);
    let backends = args.etcd().unwrap_or(backends.collect::<Result<Vec<_>, _>>()?.join(","));
    let mut config: kvfront::Config = settings("kvfront", [("--backends", backends.into())])?;
    config.has_own_nodes = true;
    // Not in BACKENDS, which is the ring until its first change: the node may have started without joining.
    if let Some(listener) = &listeners.fourth {
        config.later_nodes.push((FOURTH_KVSTORE.to_owned(), url(listener)?));
    }
    Ok(config)
}

/// Changing the ring needs more rights than a service has.
fn ring_as_admin(access: &Access, kv_urls: &str) -> RingClient {
    let credentials = Credentials {
        authorization: access.authorization(access::ADMIN, service::auth::DEFAULT_TENANT),
        tls: access.tls().clone(),
    };
    let client = Client::new(&credentials, Options::new(ASK_TIMEOUT, CHANGE_TIMEOUT));
    RingClient::new(client, kv_urls)
}

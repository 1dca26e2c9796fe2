//! Runs every service in one process, connected as in `compose.yml`, and stops them in an order that loses
//! nothing.

mod city;
mod fleet_kind;
mod kv;
pub(crate) mod layer;
pub(crate) mod wiring;

use std::ffi::OsString;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use bus::{Bus, InProcess, Rabbit};
use domain::fleet_kind::{DEMO_COMMAND, FleetKind, Simulator};
use http_client::{Client, Options, Response};
use kv_client::{Kv, RESTORE_UNFINISHED};
use service::Shutdown;
use service::auth::ClientArgs;
use tokio::net::TcpListener;
use tokio::time::{Instant, timeout_at};

use self::kv::KvListeners;
use self::layer::{Layer, stop_layers};
use self::wiring::{Services, door, fit_reports, settings};
use crate::chaos::bus::SwitchedBus;
use crate::chaos::control::{Control, Switches};
use crate::chaos::growth::Growth;
use crate::chaos::switch::{Action, Switch};
use crate::cli::up::{Orders, UpArgs};
use crate::ports::{Listeners, ServiceListeners, url};
use crate::ring::{Reported, RingClient};
use crate::status::{self, Above};
use crate::{chaos, extras, security};

/// Longest time from Ctrl-C until everything has ended.
const STOP_WITHIN: Duration = Duration::from_millis(4_500);
/// How long the system may take until it answers its first request.
const START_WITHIN: Duration = Duration::from_secs(30);
/// Timeout of each request that checks whether the system has started.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// Pause between two such requests.
const START_POLL: Duration = Duration::from_millis(50);

/// Runs the whole system until `shutdown`.
///
/// # Errors
/// When a port, the data folder or a setting cannot be used, or when a service ends by itself.
pub async fn up(args: &UpArgs, shutdown: Shutdown) -> anyhow::Result<()> {
    let starting_city = city::read(args)?;
    extras::check_data_dir(&args.data_dir)?;
    let _lock = lock_data_dir(&args.data_dir)?;
    let args = &security::with_secret(args)?;
    args.door.warn_if_open(args.bind);
    let mut listeners = Listeners::open(args.bind, args.port_base, args.gateways).await?;
    if args.etcd().is_some() {
        listeners.kvstores.clear();
    }
    let fourth = kv::open_fourth(args).await?;
    let (lb_url, kv_url) = (url(&listeners.rest.lb)?, url(&listeners.kvfront)?);
    let stats_url =
        format!("{}/stats", url(listeners.rest.gateways.first().context("at least one gateway is required")?)?);
    let store_urls = listeners.kvstores.iter().map(url).collect::<Result<Vec<_>, _>>()?;
    // Only the services of this process use the second kvfront, so it needs no fixed port.
    let second_front = chaos::control::open().await.context("cannot open a port for the second kvfront")?;
    let kv_urls = format!("{kv_url},{}", url(&second_front)?);
    let access = security::access(args, &kv_urls)?;
    let bus_stop = Shutdown::new();
    let rabbit = match &args.rabbit_url {
        Some(url) => Some(
            Rabbit::connect_secured(url, &args.broker, &args.door.security, &bus_stop.token())
                .context("RABBIT_URL (--rabbit-url)")?,
        ),
        None => None,
    };
    let bus: Arc<dyn Bus> = match &rabbit {
        Some(rabbit) => Arc::<Rabbit>::clone(rabbit),
        None => InProcess::with_shutdown(bus_stop.token()),
    };
    let client = Client::new(access.credentials(), Options::new(ASK_TIMEOUT, ASK_TIMEOUT));
    let mut board = if args.chaos { Some(Switchboard::open().await?) } else { None };
    let bus = match &mut board {
        Some(board) => board.switched(bus, &bus_stop),
        None => bus,
    };
    let kv_listeners = KvListeners { stores: listeners.kvstores, fourth, fronts: [listeners.kvfront, second_front] };
    if let Some(notice) = extras::NOTICE {
        status::say(notice);
    }
    if env!("OPT_LEVEL") == "0" {
        status::say("This build is not optimised, so it is unfit for benchmarks. Use `cargo run --release` for those.");
    }
    let mut layers = kv::start(args, kv_listeners, &kv_urls, &access, board.as_mut())?;

    let kv_ready = format!("{kv_url}/ready");
    let mut state = until_end(&mut layers, &shutdown, answers(&client, &kv_ready)).await?;
    let services = Services { kv_url: &kv_urls, lb_url: &lb_url, bus: &bus, bus_stop: &bus_stop, access: &access };
    if state.is_running() && !args.kv_only && is_half_restored(&client, &kv_url).await {
        state = SystemState::HalfRestored;
    }
    if let Some(starting_city) = starting_city.filter(|_| state.is_running()) {
        let stored = Box::pin(city::store(starting_city, args, &access, &kv_urls));
        state = until_end(&mut layers, &shutdown, stored).await?;
    }
    // New layers come first, because layers are stopped from first to last.
    if state.is_running() && args.kv_only {
        let (layer, addresses) = services.start_for_restore(args, listeners.rest)?;
        layers.insert(0, layer);
        status::say(&format!("The KV is up at {kv_url}\n{addresses}Ctrl-C stops it."));
        state = until_end(&mut layers, &shutdown, std::future::pending()).await?;
    } else if state.is_running() {
        let started = services.start(args, listeners.rest, board.as_mut()).await?;
        let kv = std::mem::replace(&mut layers, started);
        layers.extend(kv);
        if let Some(board) = board {
            layers.push(board.serve());
        }
        let way = format!("{lb_url}/zones");
        state = until_end(&mut layers, &shutdown, answers(&client, &way)).await?;
    }
    let mut kind = None;
    if state.is_running() {
        let find_kind = async {
            kind = fleet_kind::at_start(&access.kv(&kv_urls, kv_client::Options::default())?, args.simulator()).await;
            Ok(())
        };
        state = until_end(&mut layers, &shutdown, Box::pin(find_kind)).await?;
    }
    if state.is_running() {
        let ring = args.etcd().is_none().then(|| RingClient::new(client.clone(), &kv_urls));
        print_addresses(args, kind, &lb_url, &kv_url, &node_urls(ring.as_ref(), store_urls).await);
        security::print_login(args, &access, &lb_url).await;
        status::say("Ctrl-C stops it.");
        let show = tokio::spawn(status::show(client, stats_url, ring, shutdown.child()));
        state = until_end(&mut layers, &shutdown, std::future::pending()).await?;
        shutdown.stop();
        // It stops with `shutdown`, so this does not wait for long.
        let _ = show.await;
    }
    let deadline = Instant::now() + STOP_WITHIN;
    stop_layers(layers, deadline).await;
    bus_stop.stop();
    if let Some(rabbit) = rabbit {
        // The broker delivers unacknowledged messages again.
        let _ = timeout_at(deadline, rabbit.closed()).await;
    }
    match state {
        SystemState::ServiceEnded(name, Ok(())) => bail!("{name} exited unexpectedly"),
        SystemState::ServiceEnded(name, Err(error)) => Err(error.context(format!("{name} failed"))),
        SystemState::HalfRestored => bail!(
            "the KV holds only a part of a backup: start with --kv-only, and run `dronedispatch restore` again to finish it"
        ),
        SystemState::Running | SystemState::StopRequested => Ok(()),
    }
}

/// Whether a restore is unfinished. This only gives the clearer message: the services check it themselves, also after a failure here.
async fn is_half_restored(client: &Client, kv_url: &str) -> bool {
    let response = client.get(format!("{kv_url}/kv/{RESTORE_UNFINISHED}")).send().await;
    response.and_then(Response::success).is_ok()
}

/// What `CHAOS=1` adds: a switch for each service, and the port that controls them.
struct Switchboard {
    switches: Vec<Arc<Switch>>,
    /// `None` with etcd.
    growth: Option<Growth>,
    control: Control,
}

impl Switchboard {
    async fn open() -> anyhow::Result<Self> {
        Ok(Self {
            switches: Vec::new(),
            growth: None,
            control: Control::open().await.context("cannot open a port for CHAOS (--chaos)")?,
        })
    }

    /// The bus with a switch around it.
    fn switched(&mut self, bus: Arc<dyn Bus>, stop: &Shutdown) -> Arc<dyn Bus> {
        let switch = Switch::new(("bus".to_owned(), "bus"), None, chaos::SERVICE_ACTIONS, None);
        let passage = switch.follow(stop.child());
        self.switches.push(switch);
        SwitchedBus::new(bus, passage)
    }

    /// Opens a gate, controlled by `switch`, in front of each kvfront. Returns the gates' URLs.
    async fn gated(&self, switch: &Switch, kv_urls: &str, stop: &Shutdown) -> anyhow::Result<String> {
        let mut gated = Vec::new();
        for kv_url in kv_urls.split(',') {
            let kv = kv_url.trim_start_matches("http://").parse().context("invalid address of kvfront")?;
            let listener = chaos::control::open().await.context("cannot open a port for CHAOS (--chaos)")?;
            gated.push(url(&listener)?);
            tokio::spawn(chaos::gate::keep(listener, kv, switch.outward(), stop.child()));
        }
        Ok(gated.join(","))
    }

    /// Adds a switch that can pause one drone.
    fn add_drone(&mut self, kv: Kv, stop: &Shutdown) {
        let switch = Switch::new(("drone-1".to_owned(), "drone"), None, chaos::DRONE_ACTIONS, None);
        tokio::spawn(chaos::drone::follow(Arc::clone(&switch), kv, stop.child()));
        self.switches.push(switch);
    }

    fn serve(self) -> Layer {
        let mut layer = Layer::new();
        let switches = Switches { fixed: self.switches, growth: self.growth };
        layer.start("chaos", |stop| Box::pin(self.control.serve(switches, stop)));
        layer
    }
}

/// Creates the switch of a service with a listener, if there is a board.
fn switch(
    board: &mut Option<&mut Switchboard>,
    names: (String, &'static str),
    listener: &TcpListener,
    actions: &'static [Action],
    database: Option<PathBuf>,
) -> anyhow::Result<Option<Arc<Switch>>> {
    let Some(board) = board else { return Ok(None) };
    let switch = Switch::new(names, Some(listener.local_addr()?), actions, database);
    board.switches.push(Arc::clone(&switch));
    Ok(Some(switch))
}

impl Services<'_> {
    /// How a service reaches the KV and the bus: directly, or through the gates of its switch.
    async fn connections(
        &self,
        board: Option<&Switchboard>,
        switch: Option<&Arc<Switch>>,
    ) -> anyhow::Result<(&'static str, OsString, Arc<dyn Bus>)> {
        const FLAG: &str = "--kv-url";
        let (Some(board), Some(switch)) = (board, switch) else {
            return Ok((FLAG, self.kv_url.into(), Arc::clone(self.bus)));
        };
        let kv_url = board.gated(switch, self.kv_url, self.bus_stop).await?;
        let bus = SwitchedBus::new(Arc::clone(self.bus), switch.outward());
        Ok((FLAG, kv_url.into(), bus))
    }

    /// Starts everything but the KV. Returns the layers in the order in which they stop: clients before the
    /// services that they call.
    async fn start(
        &self,
        args: &UpArgs,
        listeners: ServiceListeners,
        mut board: Option<&mut Switchboard>,
    ) -> anyhow::Result<Vec<Layer>> {
        // Without simulated drones, the real ones must not be limited by their number.
        let pool = if args.drones == 0 { drone_sim::DRONE_POOL_LIMIT } else { args.drones };
        let drones = || ("--drone-pool-max", OsString::from(pool.to_string()));
        let gateway_urls = listeners.gateways.iter().map(url).collect::<Result<Vec<_>, _>>()?.join(",");

        let mut workers = Layer::new();
        let names = ("dispatcher".to_owned(), "dispatcher");
        let switch_of = switch(&mut board, names, &listeners.dispatcher, chaos::SERVICE_ACTIONS, None)?;
        let (flag, kv_url, bus) = self.connections(board.as_deref(), switch_of.as_ref()).await?;
        let auto_assign = ("--auto-assign", OsString::from(u8::from(args.auto_assign).to_string()));
        let mut config: dispatcher::Config = settings("dispatcher", [(flag, kv_url), drones(), auto_assign])?;
        config.door = door(args, switch_of.as_ref());
        config.simulator = args.simulator();
        let lost_sec = config.drone_lost_sec;
        workers.start_switched("dispatcher", listeners.dispatcher, switch_of, move |listener, stop| {
            dispatcher::run(config.clone(), listener, Arc::clone(&bus), stop)
        });
        if args.drones > 0 {
            let names = ("drones".to_owned(), "drones");
            let switch_of = switch(&mut board, names, &listeners.drone, chaos::SERVICE_ACTIONS, None)?;
            let (flag, kv_url, bus) = self.connections(board.as_deref(), switch_of.as_ref()).await?;
            // There is only one simulator here, so a SHARD in the environment must not restrict it.
            let whole = ("--shard", OsString::from(drone_sim::Shard::WHOLE.to_string()));
            let mut config: drone_sim::Config = settings("drone-sim", [(flag, kv_url), drones(), whole])?;
            fit_reports(&mut config, lost_sec)?;
            config.door = door(args, switch_of.as_ref());
            workers.start_switched("drone", listeners.drone, switch_of, move |listener, stop| {
                drone_sim::run(config.clone(), listener, Arc::clone(&bus), stop)
            });
        }

        let mut gateways = Layer::new();
        for (number, listener) in (1..).zip(listeners.gateways) {
            let names = (format!("gateway_{number}"), "gateway");
            let switch_of = switch(&mut board, names, &listener, chaos::SERVICE_ACTIONS, None)?;
            let (flag, kv_url, bus) = self.connections(board.as_deref(), switch_of.as_ref()).await?;
            let mut config: gateway::Config = settings("gateway", [(flag, kv_url)])?;
            config.door = door(args, switch_of.as_ref());
            config.lb_status_url.get_or_insert_with(|| self.lb_url.to_owned());
            config.simulator = args.simulator();
            config.broker = args.broker.clone();
            config.chaos_url = board.as_ref().map(|board| board.control.url()).transpose()?;
            gateways.start_switched("gateway", listener, switch_of, move |listener, stop| {
                gateway::run(config.clone(), listener, Arc::clone(&bus), stop)
            });
        }
        let (distributors, mut routes) = self.start_optional(args, listeners.distributor, listeners.workflow)?;
        if let Some(board) = board {
            board.add_drone(self.access.kv(self.kv_url, kv_client::Options::default())?, self.bus_stop);
            // lb reaches the switches without a gateway. Otherwise nobody could restart a gateway after all were
            // stopped.
            let listener = chaos::control::open().await.context("cannot open a port for CHAOS (--chaos)")?;
            let route = lb::PathRoute::parse(&format!("/chaos={}", url(&listener)?));
            routes.push(route.map_err(anyhow::Error::msg)?);
            let mut config: gateway::Config = settings("gateway", [("--kv-url", OsString::from(self.kv_url))])?;
            config.door = door(args, None);
            config.chaos_url = Some(board.control.url()?);
            gateways.start("switches", |stop| gateway::run_switches(config, listener, stop));
        }
        let mut entrance = Layer::new();
        let mut config: lb::Config =
            settings("lb", [("--target-url", gateway_urls.into()), ("--kv-url", self.kv_url.into())])?;
        config.door = door(args, None);
        // Routes that the user configured take precedence, because the first route for a prefix wins.
        config.routes.extend(routes);
        let parts = lb::Parts { access_log: Box::new(Above(std::io::stdout())), ..lb::Parts::new(&config) };
        entrance.start("lb", |stop| lb::run_with(config, listeners.lb, stop, parts));

        let mut orders = Layer::new();
        if args.orders() == Orders::Bursty {
            let mut config: ordergen::Config = settings("ordergen", [("--lb-url", self.lb_url.into())])?;
            config.secret = args.door.security.secret.clone();
            config.client = ClientArgs { api_key: None, tls: args.door.security.tls.clone() };
            // With TOTAL set the generator ends by itself. The rest must go on.
            orders.start("ordergen", |stop| {
                Box::pin(async move {
                    ordergen::run(config, stop.clone()).await?;
                    stop.stopped().await;
                    Ok(())
                })
            });
        }
        Ok(vec![orders, entrance, distributors, gateways, workers])
    }
}

/// Whether and why the system has ended.
enum SystemState {
    Running,
    /// By Ctrl-C or a signal.
    StopRequested,
    /// The KV holds only a part of a backup.
    HalfRestored,
    /// A service ended by itself.
    ServiceEnded(&'static str, anyhow::Result<()>),
}

impl SystemState {
    fn is_running(&self) -> bool {
        matches!(self, Self::Running)
    }
}

/// Waits for `work`, or until a service ends by itself or `shutdown` is signalled.
async fn until_end(
    layers: &mut [Layer],
    shutdown: &Shutdown,
    work: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<SystemState> {
    let ends =
        layers.iter_mut().filter(|layer| !layer.running.is_empty()).map(|layer| Box::pin(layer.running.join_next()));
    tokio::select! {
        (ended, ..) = futures_util::future::select_all(ends) => Ok(match ended {
            Some(Ok((name, result))) => SystemState::ServiceEnded(name, result),
            Some(Err(error)) => SystemState::ServiceEnded("a service", Err(error.into())),
            None => SystemState::ServiceEnded("a service", Ok(())),
        }),
        () = shutdown.stopped() => Ok(SystemState::StopRequested),
        result = work => result.map(|()| SystemState::Running),
    }
}

/// Waits until this URL answers with success.
async fn answers(client: &Client, url: &str) -> anyhow::Result<()> {
    let deadline = Instant::now() + START_WITHIN;
    loop {
        let answer = client.get(url).send().await;
        match answer.and_then(Response::success) {
            Ok(_) => return Ok(()),
            Err(error) if Instant::now() > deadline => {
                return Err(error).context(format!("the system did not respond within {START_WITHIN:?}: {url}"));
            }
            Err(_) => tokio::time::sleep(START_POLL).await,
        }
    }
}

/// The URLs of the ring's nodes. After a change of the ring they differ from `first`, those of the first three.
async fn node_urls(ring: Option<&RingClient>, first: Vec<String>) -> Vec<String> {
    let Some(ring) = ring else { return first };
    let urls = |ring: Reported| ring.status.nodes.into_iter().map(|node| node.url).collect();
    ring.status().await.map_or(first, urls)
}

/// Prints the addresses of the system.
fn print_addresses(args: &UpArgs, kind: Option<FleetKind>, lb_url: &str, kv_url: &str, store_urls: &[String]) {
    let bus = args.rabbit_url.as_ref().map_or("in process", |_| "RabbitMQ");
    let is_real = kind == Some(FleetKind::Real);
    let drones = if is_real { "your own".to_owned() } else { args.drones.to_string() };
    status::say(&format!("DroneDispatch is up: {drones} drones, {} gateways, bus {bus}", args.gateways));
    status::say(&format!("  dashboard  {lb_url}/dashboard"));
    status::say(&format!("  API        {lb_url}/deliveries"));
    status::say(&format!(
        "  KV         {kv_url}/kv/zones_config   (nodes: {})",
        args.etcd().unwrap_or_else(|| store_urls.join(" "))
    ));
    let what =
        if args.etcd().is_some() { "webhooks and workflows; all else is in etcd" } else { "delete it to start over" };
    status::say(&format!("  data       {}   ({what})", args.data_dir.display()));
    if is_real {
        status::say(&format!("  fleet      real: nothing is simulated or made up   (`{DEMO_COMMAND}` changes that)"));
    } else if args.simulator() == Simulator::Off {
        status::say(
            "  fleet      a demo until a drone of your own reports: a start without --drones 0 would simulate its orders",
        );
        status::say("             (`dronedispatch fleet real` rules that out now)");
    }
    if args.chaos {
        let who = if args.door.security.is_on() { "operators" } else { "anyone with access to the dashboard" };
        status::say(&format!("  CHAOS      {who} can stop, pause and wipe these services"));
    }
}

/// Creates the data folder and locks it, because two processes must not write the same databases.
fn lock_data_dir(folder: &Path) -> anyhow::Result<File> {
    let name = folder.display();
    service::files::make_private_folder(folder)
        .with_context(|| format!("cannot create the data folder {name} (--data-dir)"))?;
    let path = folder.join("lock");
    let lock = File::create(&path).with_context(|| format!("cannot write {} (--data-dir)", path.display()))?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => {
            bail!("another dronedispatch uses the data folder {name}: stop it, or choose another with --data-dir")
        }
        Err(TryLockError::Error(error)) => Err(error).with_context(|| format!("cannot lock {}", path.display())),
    }
}

//! The common `main` of every program.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::pin::Pin;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use http_client::{Client, Credentials, Options};
use tokio::net::TcpListener;

use crate::origin_check::DoorArgs;
use crate::secrets::hide_passwords;
use crate::settings::{CommonArgs, SettingError};
use crate::{Shutdown, logging, memory, net, settings, wrap};

/// How long a health check may take in all.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(3);

/// After the stop signal: how long a program may take before it is ended by force.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// A service that runs until its stop signal.
///
/// The future is boxed, so that the service is compiled once, in its own crate. The compiler would compile an
/// `async fn` again in every program that starts it.
pub type Running = Pin<Box<dyn Future<Output = anyhow::Result<()>> + Send>>;

/// What [`serve`] and [`work`] need to know about a program.
pub trait Program: Parser {
    /// The program's name for users and logs.
    const NAME: &'static str;

    /// The common settings.
    fn common(&self) -> &CommonArgs;

    /// The address to listen on, for servers.
    fn listen(&self) -> Option<SocketAddr>;

    /// Who is let in, for servers.
    fn door(&self) -> Option<&DoorArgs> {
        None
    }

    /// The default of `WORKER_THREADS` on a machine with this many processors.
    #[must_use]
    fn worker_threads(processors: usize) -> usize {
        processors
    }

    /// Checks that go beyond a single value.
    ///
    /// # Errors
    /// The first setting that cannot be used.
    fn validate(&self) -> Result<(), SettingError> {
        Ok(())
    }
}

/// The `main` of a server: opens the port, runs until SIGINT or SIGTERM, and explains errors.
pub fn serve<C, F, Fut>(config: C, run: F) -> ExitCode
where
    C: Program,
    F: FnOnce(C, TcpListener, Shutdown) -> Fut,
    Fut: Future<Output = anyhow::Result<()>>,
{
    let Some(addr) = config.listen() else { settings::exit_with("this program does not listen") };
    if config.common().check_health {
        return match check_health(addr, config.door()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(error) => fail(&format!("{} on {addr} is not ready: {error:#}", C::NAME)),
        };
    }
    work(config, |config, shutdown| async move {
        let listener = net::bind(C::NAME, addr, "choose another with LISTEN (--listen ADDRESS:PORT)").await?;
        announce(C::NAME, &listener);
        if let Some(door) = config.door() {
            door.warn_if_open(addr.ip());
        }
        run(config, listener, shutdown).await
    })
}

/// The `main` of a program that does not listen.
pub fn work<C, F, Fut>(config: C, run: F) -> ExitCode
where
    C: Program,
    F: FnOnce(C, Shutdown) -> Fut,
    Fut: Future<Output = anyhow::Result<()>>,
{
    if let Some(door) = config.door() {
        memory::set_limit(door.service_memory);
    }
    let security = config.door().map_or(Ok(()), |door| door.security.validate());
    if let Err(error) = security
        .and_then(|()| config.validate())
        .and_then(|()| logging::stderr::init_queued(config.common(), Box::new(io::stderr())))
    {
        settings::exit_with(&error.to_string());
    }
    let processors = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let workers = config.common().worker_threads.map(NonZeroUsize::get);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(workers.unwrap_or_else(|| C::worker_threads(processors)))
        .enable_all()
        .build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => return fail(&format!("cannot start the runtime: {error}")),
    };
    let result = runtime.block_on(async {
        let shutdown = Shutdown::new();
        shutdown.on_signals()?;
        let running = run(config, shutdown.clone());
        tokio::pin!(running);
        tokio::select! {
            result = &mut running => return result,
            () = shutdown.stopped() => {}
        }
        tokio::time::timeout(EXIT_TIMEOUT, running).await.unwrap_or_else(|_| {
            tracing::warn!("did not stop within {EXIT_TIMEOUT:?}; exiting anyway");
            Ok(())
        })
    });
    runtime.shutdown_timeout(Duration::from_millis(500));
    match result {
        Ok(()) => {
            logging::stderr::flush();
            ExitCode::SUCCESS
        }
        Err(error) => fail(&format!("{error:#}")),
    }
}

/// Prints the address, whatever the log level. With port 0 the system chooses a port, and the caller must learn it.
pub fn announce(service: &str, listener: &TcpListener) {
    if let Ok(addr) = listener.local_addr() {
        logging::stderr::print(&format!("[{service}] listening on http://{addr}"));
    }
}

fn fail(message: &str) -> ExitCode {
    logging::stderr::print(&wrap::for_stderr(&format!("error: {}", hide_passwords(message))));
    logging::stderr::flush();
    ExitCode::FAILURE
}

/// Sends `GET /ready` to the server on this machine that has the same settings.
fn check_health(listen: SocketAddr, door: Option<&DoorArgs>) -> anyhow::Result<()> {
    let tls = door.map(|door| door.security.tls.load()).transpose()?.unwrap_or_default();
    let credentials = Credentials { authorization: None, tls: tls.to_itself() };
    let client = Client::new(&credentials, Options::new(HEALTH_TIMEOUT, HEALTH_TIMEOUT));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let answer = client.get(format!("{}/ready", net::own_url(listen))).send().await?;
        let is_ready = answer.status().is_success();
        anyhow::ensure!(is_ready, "{}", String::from_utf8_lossy(&answer.bytes().await?));
        Ok(())
    })
}

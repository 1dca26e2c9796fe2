//! `dronedispatch top`: the main figures of the dashboard in a terminal.
//!
//! `collect` asks the services, `window` and `dashboard` compute the figures, `trouble` has the alerts, `view` follows the keys, `layout`
//! arranges the screen, and `terminal` draws it.

mod collect;
mod dashboard;
mod layout;
mod search;
mod table;
mod terminal;
#[cfg(test)]
mod tests;
mod trouble;
mod view;
mod window;

use std::io::IsTerminal as _;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args as ClapArgs;
use crossterm::event::Event;
use service::Shutdown;
use service::auth::ClientArgs;
use service::settings::positive;
use tokio::time::Instant;

use self::collect::{Collector, Snapshot};
use self::dashboard::Dashboard;
use self::table::Table;
use self::terminal::Terminal;
use self::view::View;
use self::window::RateWindow;
use crate::ports::{self, PortBase};
use crate::{COULD_NOT_RUN, ended, run, screen};

/// Watch orders, drones, the KV and the traffic in a terminal
///
/// On a terminal it is renewed in place: / searches, s and r sort, Enter shows details, Tab the drones, q quits.
/// Elsewhere, and with --once or --json, it looks twice, for rates, prints once and ends.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// lb, http://host:port; by default the one of the system on this machine
    #[arg(long, env = "LB_URL", value_name = "URL")]
    pub url: Option<String>,

    /// kvfront, http://host:port; by default the one of the system on this machine
    #[arg(long, env = "KVFRONT_URL", value_name = "URL")]
    pub kv_url: Option<String>,

    /// Where that is
    #[command(flatten)]
    pub port_base: PortBase,

    /// The key and certificate for a closed installation.
    #[command(flatten)]
    pub client: ClientArgs,

    /// Seconds between two looks
    #[arg(long, default_value = "1", value_parser = positive, value_name = "SEC")]
    pub interval: f64,

    /// Orders listed
    #[arg(long, default_value = "10", value_parser = orders, value_name = "N")]
    pub orders: usize,

    /// List the orders with exactly this reference, however old
    #[arg(long, value_parser = search::reference, value_name = "TEXT")]
    pub reference: Option<String>,

    /// Print once and end
    #[arg(long)]
    pub once: bool,

    /// Print JSON, once
    #[arg(long)]
    pub json: bool,
}

/// The command.
#[must_use]
pub fn main(args: &Args) -> ExitCode {
    ended(run(|shutdown| watch(args, shutdown)), COULD_NOT_RUN)
}

async fn watch(args: &Args, shutdown: Shutdown) -> anyhow::Result<u8> {
    let lb = args.port_base.url(args.url.as_deref(), ports::LB)?;
    let kvfront = args.port_base.url(args.kv_url.as_deref(), ports::KVFRONT)?;
    let collector = Collector::new(&lb, &kvfront, &args.client.credentials()?)?;
    let interval = Duration::try_from_secs_f64(args.interval)?;
    let reference = args.reference.as_deref().unwrap_or_default();
    let is_once = args.once || args.json || !std::io::stdout().is_terminal();
    if !is_once && let Ok(terminal) = Terminal::open() {
        interact(terminal, &collector, interval, args.orders, reference, &shutdown).await?;
        return Ok(0);
    }
    let (mut window, mut is_first) = (RateWindow::default(), true);
    loop {
        let dashboard = window.add(Instant::now(), &collector.collect_with(reference).await, args.orders);
        if is_once && !is_first {
            screen::answer(&if args.json {
                format!("{}\n", serde_json::to_string(&dashboard)?)
            } else {
                dashboard.text()
            })?;
            return Ok(if dashboard.orders.is_some() { 0 } else { COULD_NOT_RUN });
        }
        if !is_once && screen::redraw(&dashboard.text()).is_err() {
            return Ok(0);
        }
        is_first = false;
        if !shutdown.sleep(interval).await {
            return Ok(0);
        }
    }
}

/// Redraws after each poll and each key press, until the user quits. Keys still work while a poll waits for a slow service.
async fn interact(
    mut terminal: Terminal,
    collector: &Collector,
    interval: Duration,
    orders: usize,
    reference: &str,
    shutdown: &Shutdown,
) -> std::io::Result<()> {
    let look_after = |pause, reference: String| {
        Box::pin(async move {
            tokio::time::sleep(pause).await;
            (Instant::now(), collector.collect_with(&reference).await)
        })
    };
    let mut asked = reference.to_owned();
    let mut look = look_after(Duration::ZERO, asked.clone());
    let (mut window, mut view, mut snapshot) = (RateWindow::default(), View::new(Table::Orders), Snapshot::default());
    let mut dashboard = Dashboard::new(&snapshot, None, 0);
    view.search.clone_from(&asked);
    loop {
        if view.reference() != asked {
            view.reference().clone_into(&mut asked);
            look = look_after(search::TYPING_PAUSE, asked.clone());
        }
        view.refresh(&snapshot);
        terminal.draw(&layout::lines(&dashboard, &view, Terminal::size(), orders))?;
        tokio::select! {
            (at, newer) = &mut look => {
                dashboard = window.add(at, &newer, 0);
                snapshot = newer;
                look = look_after(interval, asked.clone());
            }
            event = terminal.events.recv() => match event {
                Some(Event::Key(key)) if view.press(key).is_break() => return Ok(()),
                Some(_) => {}
                None => return Ok(()),
            },
            () = shutdown.stopped() => return Ok(()),
        }
    }
}

/// Most orders in the list: as many as are read.
const ORDERS_MAX: usize = collect::ORDERS_READ;

/// Value parser: how many orders.
fn orders(text: &str) -> Result<usize, String> {
    let number = text.trim().parse().ok().filter(|n| *n <= ORDERS_MAX);
    number.ok_or_else(|| format!("a whole number from 0 to {ORDERS_MAX} is expected"))
}

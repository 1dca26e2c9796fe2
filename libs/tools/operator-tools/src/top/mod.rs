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
use service::settings::positive_sec;
use tokio::time::Instant;

use self::collect::{Collector, Snapshot};
use self::dashboard::Dashboard;
use self::table::Table;
use self::terminal::Terminal;
use self::view::View;
use self::window::RateWindow;
use crate::connection::{Lookup, Target};
use crate::ports::PortBase;
use crate::{COULD_NOT_RUN, ended, run, screen};

/// Watch orders, drones, the KV and the traffic in a terminal
///
/// In a terminal it refreshes in place: / searches, s and r sort, Enter shows details, Tab shows the drones, q quits.
/// Otherwise, and with --once or --json, it takes two samples to compute rates, prints once and exits.
#[derive(Debug, Clone, ClapArgs)]
pub struct Args {
    /// URL of lb, http://host:port; by default the local lb
    #[arg(long, env = "LB_URL", value_name = "URL")]
    pub url: Option<String>,

    /// URL of kvfront, http://host:port; by default the local kvfront
    #[arg(long, env = "KVFRONT_URL", value_name = "URL")]
    pub kv_url: Option<String>,

    /// Where that is
    #[command(flatten)]
    pub port_base: PortBase,

    /// The key and certificate for a closed installation.
    #[command(flatten)]
    pub client: ClientArgs,

    /// Refresh interval, seconds
    #[arg(long, default_value = "1", value_parser = positive_sec, value_name = "SEC")]
    pub interval: f64,

    /// Number of orders to list
    #[arg(long, default_value = "10", value_parser = orders, value_name = "N")]
    pub orders: usize,

    /// List the orders with exactly this reference, however old
    #[arg(long, value_parser = search::reference, value_name = "TEXT")]
    pub reference: Option<String>,

    /// Print once and exit; with code 4 if no gateway responds. Implied by --json or a pipe
    #[arg(long)]
    pub once: bool,

    /// Print JSON, once
    #[arg(long)]
    pub json: bool,
}

/// The command.
pub fn main(args: &Args) -> ExitCode {
    ended(run(|shutdown| watch(args, shutdown)), COULD_NOT_RUN)
}

async fn watch(args: &Args, shutdown: Shutdown) -> anyhow::Result<u8> {
    let lb = Target::choose(&Lookup::LB, args.url.as_deref(), args.port_base)?;
    let kvfront = Target::choose(&Lookup::TOP_KV, args.kv_url.as_deref(), args.port_base)?;
    lb.announce();
    kvfront.announce();
    let collector = Collector::new(&lb.url, &kvfront.url, &args.client.credentials()?)?;
    let interval = Duration::try_from_secs_f64(args.interval)?;
    let reference = args.reference.as_deref().unwrap_or_default();
    let is_once = args.once || args.json || !std::io::stdout().is_terminal();
    if !is_once && let Ok(terminal) = Terminal::open() {
        // The screen hides standard error.
        let warnings = [lb.warnings, kvfront.warnings].concat();
        interact(terminal, &collector, interval, args.orders, reference, &warnings, &shutdown).await?;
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
    warnings: &[String],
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
            (at, mut newer) = &mut look => {
                newer.errors.extend_from_slice(warnings);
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

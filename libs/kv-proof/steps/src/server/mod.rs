//! Serves the Protocol view to one user on 127.0.0.1, at the same paths as the gateway.

mod http;
mod page;

use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;
use std::{panic, thread};

use anyhow::Context as _;
use steps::api::{BUSY, MAX_RUNNING, QUEUE_TIMEOUT, ScenarioRequest};

use self::http::{Request, Response};

/// The dashboard's port, so that links work in both.
const USUAL_PORT: u16 = 8080;
/// Connections at a time, each on its own thread. A browser opens up to six.
const MAX_CONNECTIONS: usize = 32;
/// The time to send a request, and again to receive its response.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
/// Keeps a lasting error, such as too many open files, from using a whole core.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(crate) fn serve(port: Option<u16>) -> anyhow::Result<()> {
    let listener = match port {
        Some(port) => bind(port).with_context(|| format!("cannot listen on port {port}; --port 0 picks a free one"))?,
        None => bind_or_any(USUAL_PORT, &mut io::stdout())?,
    };
    writeln!(
        io::stdout(),
        "Open http://{}/dashboard#steps\nCtrl-C stops the server. `cargo steps --help` shows the other uses.",
        listener.local_addr()?
    )?;
    let runs = Runs::default();
    let accept = || loop {
        match listener.accept() {
            // An error means that the client has gone or is too slow.
            Ok((stream, _)) => drop(http::exchange(stream, TRANSFER_TIMEOUT, |request| {
                route(request, &runs)
            })),
            Err(_) => thread::sleep(ACCEPT_PAUSE),
        }
    };
    thread::scope(|scope| {
        for _ in 0..MAX_CONNECTIONS {
            scope.spawn(accept);
        }
    });
    Ok(())
}

fn bind(port: u16) -> io::Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))
}

fn bind_or_any(port: u16, out: &mut dyn Write) -> io::Result<TcpListener> {
    bind(port).or_else(|error| {
        writeln!(
            out,
            "Port {port} is not available: {error}. In shared links, replace it with the port below."
        )?;
        bind(0)
    })
}

fn route(Request { method, path, body }: &Request, runs: &Runs) -> Response {
    match (method.as_str(), path.as_str(), page::find(path)) {
        ("GET" | "HEAD", _, Some((media_type, content))) => Response::ok(media_type, content.into()),
        ("GET" | "HEAD", "/scenarios", _) => Response::json(&scenario::catalog()),
        ("POST", "/scenarios/run", _) => match serde_json::from_slice(body) {
            Ok(request) => runs.run(&request),
            Err(error) => Response::error(422, &format!("body: {error}")),
        },
        _ => Response::error(
            404,
            "this server has only GET /dashboard, GET /scenarios and POST /scenarios/run",
        ),
    }
}

/// Limits the scenarios that run at a time.
#[derive(Default)]
struct Runs {
    count: Mutex<usize>,
    ended: Condvar,
}

impl Runs {
    fn run(&self, request: &ScenarioRequest) -> Response {
        let lock = || self.count.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = self
            .ended
            .wait_timeout_while(lock(), QUEUE_TIMEOUT, |count| *count == MAX_RUNNING);
        match waited.unwrap_or_else(PoisonError::into_inner) {
            (_, wait) if wait.timed_out() => return Response::error(503, BUSY),
            (mut count, _) => *count += 1,
        }
        // In the exercises, students edit the code that runs here.
        let result = panic::catch_unwind(|| request.run());
        *lock() -= 1;
        self.ended.notify_one();
        match result {
            Ok(Ok(trace)) => Response::json(&trace),
            Ok(Err(error)) => Response::error(422, &error.to_string()),
            Err(_) => Response::error(500, "the protocol's code panicked; the terminal shows where"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_taken_port_is_reported_and_replaced() {
        let (taken, mut out) = (bind(0).unwrap(), Vec::new());
        let port = taken.local_addr().unwrap().port();
        let address = bind_or_any(port, &mut out).unwrap().local_addr().unwrap();
        assert!(address.ip().is_loopback() && address.port() != port);
        assert!(out.starts_with(format!("Port {port} is not available").as_bytes()));
        assert!(serve(Some(port)).unwrap_err().to_string().contains("--port 0"));
    }
}

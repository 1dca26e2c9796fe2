//! A proxy that counts logins and round trips.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use super::Server;

/// Replies are delayed, so that none overtakes the rest of a pipeline.
const LATENCY: Duration = Duration::from_millis(2);

/// The traffic of a [`Link`].
#[derive(Debug, Default)]
pub struct Counts {
    /// Connections that were opened.
    pub logins: usize,
    /// The most round trips of any transaction.
    pub longest: usize,
    /// The round trips of each transaction that recorded the result of a job.
    pub results: Vec<usize>,
}

/// A new database of the shared server, behind the proxy.
#[derive(Debug)]
pub struct Link {
    /// Its URL.
    pub url: String,
    counts: Arc<Mutex<Counts>>,
}

impl Link {
    /// Starts the proxy, which ends with the program.
    #[must_use]
    pub fn start() -> Self {
        let server = Server::shared().expect("PostgreSQL must be installed");
        let (listener, direct) = (TcpListener::bind("127.0.0.1:0").unwrap(), server.new_database());
        let url = format!("postgres://test@{}/{}", listener.local_addr().unwrap(), direct.rsplit('/').next().unwrap());
        let counts = Arc::<Mutex<Counts>>::default();
        let shared = Arc::clone(&counts);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let counts = Arc::clone(&shared);
                thread::spawn(move || relay(&client, &UnixStream::connect(server.socket()).unwrap(), &counts));
            }
        });
        Self { url, counts }
    }

    /// The counts since the last call.
    #[must_use]
    pub fn take(&self) -> Counts {
        std::mem::take(&mut self.counts.lock().unwrap())
    }
}

fn relay(client: &TcpStream, server: &UnixStream, counts: &Mutex<Counts>) {
    counts.lock().unwrap().logins += 1;
    drop(client.set_nodelay(true));
    let has_replied = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            copy(server, client, |_| {
                thread::sleep(LATENCY);
                has_replied.store(true, Ordering::SeqCst);
            });
            drop(client.shutdown(Shutdown::Both));
        });
        let (mut trips, mut is_result) = (0, false);
        copy(client, server, |text| {
            if text.contains("START TRANSACTION") {
                (trips, is_result) = (0, text.contains("pg_try_advisory"));
            }
            trips += usize::from(has_replied.swap(false, Ordering::SeqCst));
            let mut counts = counts.lock().unwrap();
            counts.longest = counts.longest.max(trips);
            counts.results.extend((is_result && text.contains("COMMIT")).then_some(trips));
        });
        drop(server.shutdown(Shutdown::Both));
    });
}

fn copy(mut from: impl Read, mut to: impl Write, mut inspect: impl FnMut(&str)) {
    let mut buffer = vec![0; 1 << 20];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        inspect(&String::from_utf8_lossy(&buffer[..length]));
        if to.write_all(&buffer[..length]).is_err() {
            return;
        }
    }
}

//! A service that can be stopped, started, paused, slowed, isolated and wiped while the others run.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use serde::Serialize;
use service::{Running, Shutdown};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::gate::{self, Passage};

/// How long a service may take to end before it is dropped.
const END_WITHIN: Duration = Duration::from_millis(1_500);
/// Longest time until its port is free again.
const BIND_WITHIN: Duration = Duration::from_secs(5);
/// Time between attempts to open it.
const BIND_POLL: Duration = Duration::from_millis(20);

/// The current or the requested state of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Mode {
    /// It runs.
    Running,
    /// It runs, but no byte gets to it or from it.
    Paused,
    /// It runs, but bytes are delayed.
    Slow,
    /// It runs, but all its connections are cut.
    Isolated,
    /// It does not run.
    Stopped,
}

/// An action on a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Action {
    /// End it.
    Stop,
    /// Run it again, unpaused and at full speed.
    Start,
    /// Hold all its bytes.
    Pause,
    /// Delay all its bytes.
    Slow,
    /// Cut all its connections.
    Isolate,
    /// Delete its data; only while it is stopped.
    Wipe,
}

impl Action {
    /// All there are.
    const ALL: [Self; 6] = [Self::Stop, Self::Start, Self::Pause, Self::Slow, Self::Isolate, Self::Wipe];

    /// The action of this name.
    #[must_use]
    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|action| action.name() == name)
    }

    /// Its name in paths.
    #[must_use]
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Stop => "stop",
            Self::Start => "start",
            Self::Pause => "pause",
            Self::Slow => "slow",
            Self::Isolate => "isolate",
            Self::Wipe => "wipe",
        }
    }

    /// The mode that it requests; `None` for a wipe.
    fn mode(self) -> Option<Mode> {
        match self {
            Self::Stop => Some(Mode::Stopped),
            Self::Start => Some(Mode::Running),
            Self::Pause => Some(Mode::Paused),
            Self::Slow => Some(Mode::Slow),
            Self::Isolate => Some(Mode::Isolated),
            Self::Wipe => None,
        }
    }
}

/// Why an action was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ActionError {
    /// This service does not support the action.
    #[error("action: {name} does not support {action}; one of {expected} is expected", action = action.name())]
    NotPossible {
        /// The service.
        name: String,
        /// The requested action.
        action: Action,
        /// The possible actions.
        expected: String,
    },
    /// Its files cannot be deleted while it runs.
    #[error("{0} is running: stop it before deleting its files")]
    Runs(String),
    /// It could not be done.
    #[error("{0}")]
    Failed(String),
}

/// Starts a service on a listener.
pub(crate) type Start = Box<dyn Fn(TcpListener, Shutdown) -> Running + Send + Sync>;

/// One service's switch.
#[derive(Debug)]
pub(crate) struct Switch {
    /// The service's name.
    pub name: String,
    /// `kvstore`, `gateway`, `bus`, …
    pub kind: &'static str,
    /// Where it listens.
    pub addr: Option<SocketAddr>,
    /// The possible actions.
    pub actions: &'static [Action],
    /// Its database. A wipe also deletes the files beside it whose names begin with this one.
    pub database: Option<PathBuf>,
    wanted: watch::Sender<Mode>,
    now: watch::Sender<Mode>,
    /// Bytes to the service.
    inward: watch::Sender<Passage>,
    /// Calls of the service to others.
    outward: watch::Sender<Passage>,
}

impl Mode {
    /// How bytes pass on their way to a service in this mode.
    fn inward(self) -> Passage {
        match self {
            Self::Running | Self::Stopped => Passage::Open,
            Self::Paused => Passage::Held,
            Self::Slow => Passage::Slow,
            Self::Isolated => Passage::Cut,
        }
    }
}

impl Switch {
    /// A switch for a running service.
    #[must_use]
    pub(crate) fn new(
        (name, kind): (String, &'static str),
        addr: Option<SocketAddr>,
        actions: &'static [Action],
        database: Option<PathBuf>,
    ) -> Arc<Self> {
        Arc::new(Self {
            name,
            kind,
            addr,
            actions,
            database,
            wanted: watch::Sender::new(Mode::Running),
            now: watch::Sender::new(Mode::Running),
            inward: watch::Sender::new(Passage::Open),
            outward: watch::Sender::new(Passage::Open),
        })
    }

    /// Follows the requested mode.
    #[must_use]
    pub(crate) fn subscribe(&self) -> watch::Receiver<Mode> {
        self.wanted.subscribe()
    }

    /// Sets the current mode, for services that are not run by [`Self::run`].
    pub(crate) fn reached(&self, mode: Mode) {
        self.now.send_replace(mode);
    }

    /// How calls of the service to others pass.
    #[must_use]
    pub(crate) fn outward(&self) -> watch::Receiver<Passage> {
        self.outward.subscribe()
    }

    /// Sets how bytes pass in this mode.
    fn pass(&self, mode: Mode) {
        let inward = mode.inward();
        self.inward.send_replace(inward);
        // Requests to a slow gateway and its answers are already delayed. It makes several calls for each
        // request, and delaying those too would add up.
        let is_gentle = self.kind == "gateway" && inward == Passage::Slow;
        self.outward.send_replace(if is_gentle { Passage::Open } else { inward });
    }

    /// The current mode.
    #[must_use]
    pub(crate) fn now(&self) -> Mode {
        *self.now.borrow()
    }

    /// The requested mode. [`Self::now`] changes when it is reached.
    #[must_use]
    pub(crate) fn wanted(&self) -> Mode {
        *self.wanted.borrow()
    }

    /// Requests an action and returns at once, because the caller may be the service to be stopped. Only a
    /// wipe is done on return.
    ///
    /// # Errors
    /// [`ActionError`].
    pub(crate) fn request(&self, action: Action) -> Result<(), ActionError> {
        if !self.actions.contains(&action) {
            let expected: Vec<_> = self.actions.iter().map(|action| action.name()).collect();
            return Err(ActionError::NotPossible { name: self.name.clone(), action, expected: expected.join(", ") });
        }
        match action.mode() {
            None => self.wipe(),
            Some(mode) => {
                tracing::warn!(service = self.name, action = action.name(), "chaos action");
                self.wanted.send_replace(mode);
                Ok(())
            }
        }
    }

    fn wipe(&self) -> Result<(), ActionError> {
        // Checks both modes: a service that is starting counts as running.
        if self.now() != Mode::Stopped || *self.wanted.borrow() != Mode::Stopped {
            return Err(ActionError::Runs(self.name.clone()));
        }
        let delete = || -> anyhow::Result<()> {
            let database = self.database.as_ref().context("it has no stored data")?;
            let (folder, name) = (database.parent(), database.file_name());
            let (folder, name) = (folder.context("no folder")?, name.context("no name")?.to_string_lossy());
            for entry in std::fs::read_dir(folder)? {
                let entry = entry?;
                if entry.file_name().to_string_lossy().starts_with(&*name) {
                    // A node keeps damaged files in folders.
                    if entry.file_type()?.is_dir() {
                        std::fs::remove_dir_all(entry.path())?;
                    } else {
                        std::fs::remove_file(entry.path())?;
                    }
                }
            }
            Ok(())
        };
        delete().map_err(|error| ActionError::Failed(format!("{} could not be wiped: {error:#}", self.name)))
    }

    /// Runs the switch of something without a listener, until `stop`. Each requested mode takes effect at
    /// once, and a stopped service is cut off.
    pub(crate) fn follow(self: &Arc<Self>, stop: Shutdown) -> watch::Receiver<Passage> {
        let (switch, passage) = (Arc::clone(self), self.outward());
        tokio::spawn(async move {
            let mut wanted = switch.wanted.subscribe();
            loop {
                let mode = *wanted.borrow_and_update();
                switch.pass(if mode == Mode::Stopped { Mode::Isolated } else { mode });
                switch.now.send_replace(mode);
                tokio::select! {
                    () = stop.stopped() => return,
                    changed = wanted.changed() => if changed.is_err() { return },
                }
            }
        });
        passage
    }

    /// Runs a service behind a gate at `listener` as the switch says, until `stop` or until the service ends
    /// by itself. Each start of the service calls `start`.
    ///
    /// # Errors
    /// An error of the service, or its port could not be opened again.
    pub(crate) async fn run(
        self: Arc<Self>,
        mut listener: TcpListener,
        start: Start,
        stop: Shutdown,
    ) -> anyhow::Result<()> {
        let addr = listener.local_addr()?;
        loop {
            self.live(listener, &start, &stop).await?;
            if stop.is_stopping() {
                return Ok(());
            }
            self.now.send_replace(Mode::Stopped);
            let mut wanted = self.wanted.subscribe();
            tokio::select! {
                () = stop.stopped() => return Ok(()),
                started = wanted.wait_for(|mode| *mode != Mode::Stopped) => { started.context("fault injection stopped unexpectedly")?; }
            }
            listener = bind_again(addr)
                .await
                .with_context(|| format!("cannot restart {}: cannot listen on {addr} again", self.name))?;
        }
    }

    /// Runs the service until it is stopped, and closes its listener.
    async fn live(&self, listener: TcpListener, start: &Start, stop: &Shutdown) -> anyhow::Result<()> {
        let inside = TcpListener::bind("127.0.0.1:0").await?;
        let inside_addr = inside.local_addr()?;
        let own = stop.child();
        let mut service = start(inside, own.clone());
        let gate = gate::keep(listener, inside_addr, self.inward.subscribe(), own.clone());
        tokio::pin!(gate);
        let mut wanted = self.wanted.subscribe();
        let connections = loop {
            let mode = *wanted.borrow_and_update();
            self.pass(mode);
            if mode == Mode::Stopped {
                own.stop();
            } else {
                self.now.send_replace(mode);
            }
            tokio::select! {
                ended = &mut service, if !own.is_stopping() => {
                    ended?;
                    return if stop.is_stopping() { Ok(()) } else { Err(anyhow::anyhow!("the service exited unexpectedly")) };
                }
                connections = &mut gate => break connections,
                changed = wanted.changed() => changed.context("fault injection stopped unexpectedly")?,
            }
        };
        // The service finishes the requests in progress. Then its connections are cut.
        match timeout(END_WITHIN, service).await {
            Ok(ended) => ended?,
            Err(_) => tracing::warn!(service = self.name, "did not stop in time and was aborted"),
        }
        drop(connections);
        Ok(())
    }
}

async fn bind_again(addr: SocketAddr) -> std::io::Result<TcpListener> {
    let deadline = Instant::now() + BIND_WITHIN;
    loop {
        match TcpListener::bind(addr).await {
            Ok(listener) => return Ok(listener),
            Err(error) if Instant::now() > deadline => return Err(error),
            Err(_) => sleep(BIND_POLL).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpStream;

    use super::*;

    const ACTIONS: &[Action] = &[Action::Stop, Action::Start, Action::Pause, Action::Isolate, Action::Wipe];

    /// Sends the number of its start to every client.
    async fn service(life: usize, listener: TcpListener, stop: Shutdown) -> anyhow::Result<()> {
        use tokio::io::AsyncWriteExt as _;
        loop {
            tokio::select! {
                () = stop.stopped() => return Ok(()),
                taken = listener.accept() => taken?.0.write_all(life.to_string().as_bytes()).await?,
            }
        }
    }

    /// Requests an action and waits for its effect.
    async fn becomes(switch: &Switch, action: Action) {
        switch.request(action).unwrap();
        let (wanted, mut now) = (switch.wanted(), switch.now.subscribe());
        let reached = timeout(Duration::from_secs(10), now.wait_for(|now| *now == wanted)).await;
        reached.unwrap().unwrap();
    }

    async fn ask(addr: SocketAddr) -> std::io::Result<String> {
        let mut said = String::new();
        TcpStream::connect(addr).await?.read_to_string(&mut said).await?;
        Ok(said)
    }

    #[tokio::test]
    async fn a_service_stops_starts_anew_pauses_and_is_wiped() {
        let folder = std::env::temp_dir().join(format!("chaos-switch-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let database = folder.join("a.db");
        for name in ["a.db", "a.db-wal", "b.db"] {
            std::fs::write(folder.join(name), "x").unwrap();
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap();
        let switch = Switch::new(("a".to_owned(), "kvstore"), Some(addr), ACTIONS, Some(database));
        let (lives, stop) = (Arc::new(AtomicUsize::new(0)), Shutdown::new());
        let start = move |listener, stop| -> Running {
            Box::pin(service(lives.fetch_add(1, Ordering::SeqCst) + 1, listener, stop))
        };
        let running = tokio::spawn(Arc::clone(&switch).run(listener, Box::new(start), stop.clone()));
        assert_eq!(ask(addr).await.unwrap(), "1");

        let wipe = switch.request(Action::Wipe).unwrap_err().to_string();
        assert!(wipe.contains("stop it before"), "{wipe}");
        let slow = switch.request(Action::Slow).unwrap_err().to_string();
        assert!(slow.contains("stop, start, pause, isolate, wipe"), "{slow}");
        becomes(&switch, Action::Stop).await;
        assert!(ask(addr).await.is_err(), "its port refuses connections");
        switch.request(Action::Wipe).unwrap();
        assert!(!folder.join("a.db").exists() && !folder.join("a.db-wal").exists() && folder.join("b.db").exists());
        becomes(&switch, Action::Start).await;
        assert_eq!(ask(addr).await.unwrap(), "2", "a life of its own");

        becomes(&switch, Action::Pause).await;
        let waiting = tokio::spawn(ask(addr));
        assert_eq!((switch.now(), waiting.is_finished()), (Mode::Paused, false));
        becomes(&switch, Action::Start).await;
        let said = timeout(Duration::from_secs(10), waiting).await.unwrap().unwrap();
        assert_eq!(said.unwrap(), "2", "the same life goes on");

        let outward = switch.outward();
        becomes(&switch, Action::Isolate).await;
        assert_eq!((switch.now(), *outward.borrow()), (Mode::Isolated, Passage::Cut));
        assert_ne!(ask(addr).await.ok().as_deref(), Some("2"), "nobody gets through");
        becomes(&switch, Action::Start).await;
        assert_eq!(*outward.borrow(), Passage::Open);
        assert_eq!(ask(addr).await.unwrap(), "2", "and the same life goes on");
        stop.stop();
        running.await.unwrap().unwrap();
        std::fs::remove_dir_all(folder).unwrap();
    }

    #[tokio::test]
    async fn what_has_no_listener_follows() {
        let switch = Switch::new(("bus".to_owned(), "bus"), None, ACTIONS, None);
        let stop = Shutdown::new();
        let mut passage = switch.follow(stop.clone());
        for (action, expected) in [
            (Action::Stop, Passage::Cut),
            (Action::Pause, Passage::Held),
            (Action::Isolate, Passage::Cut),
            (Action::Start, Passage::Open),
        ] {
            switch.request(action).unwrap();
            let reached = passage.wait_for(|passage| *passage == expected);
            timeout(Duration::from_secs(10), reached).await.unwrap().unwrap();
        }
        stop.stop();
    }

    #[tokio::test]
    async fn a_service_that_ends_by_itself_is_no_stop() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let switch = Switch::new(("a".to_owned(), "gateway"), None, ACTIONS, None);
        let start = |_: TcpListener, _: Shutdown| -> Running { Box::pin(async { Ok(()) }) };
        let error = switch.run(listener, Box::new(start), Shutdown::new()).await.unwrap_err();
        assert!(error.to_string().contains("unexpectedly"), "{error}");
    }
}

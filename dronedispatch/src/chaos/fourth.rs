//! The fourth kvstore, which exists only from the moment it is asked to join until it has left.
//!
//! A marker file in the data folder says that it exists, so that it starts again with the process. Its database cannot say
//! that, because a wipe deletes it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use service::Shutdown;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::STORE_ACTIONS;
use super::switch::{Action, Mode, Switch};
use crate::ports::{self, FOURTH_KVSTORE};
use crate::status;

/// Whether the fourth kvstore existed when the process last used this data folder.
#[must_use]
pub(crate) fn is_kept_in(data_dir: &Path) -> bool {
    marker_in(data_dir).exists()
}

fn marker_in(data_dir: &Path) -> PathBuf {
    data_dir.join(FOURTH_KVSTORE).with_extension("started")
}

/// Starts and ends the fourth kvstore.
pub(crate) struct Fourth {
    config: kvstore::Config,
    marker: PathBuf,
    /// Where it is to listen.
    addr: SocketAddr,
    life: Option<Life>,
}

/// The node from its start until it is discarded. Its switch may stop it in between.
struct Life {
    switch: Arc<Switch>,
    stop: Shutdown,
    task: JoinHandle<()>,
}

impl Fourth {
    /// A node that does not exist yet.
    #[must_use]
    pub(crate) fn new(config: kvstore::Config, data_dir: &Path, addr: SocketAddr) -> Self {
        Self { config, marker: marker_in(data_dir), addr, life: None }
    }

    /// Its switch, while it exists.
    #[must_use]
    pub(crate) fn switch(&self) -> Option<&Arc<Switch>> {
        self.life.as_ref().map(|life| &life.switch)
    }

    /// Its URL, once it has started.
    #[must_use]
    pub(crate) fn url(&self) -> String {
        service::net::own_url(self.addr)
    }

    /// Makes it run: creates it, or ends whatever fault it has.
    ///
    /// # Errors
    /// Its port is taken, or its files cannot be used.
    pub(crate) async fn start(&mut self) -> anyhow::Result<()> {
        if let Some(life) = self.life.as_ref().filter(|life| !life.task.is_finished()) {
            return Ok(life.switch.request(Action::Start)?);
        }
        let database = &self.config.db_file;
        // It would be deleted when the node leaves.
        ensure!(
            self.marker.exists() || !database.exists(),
            "{database:?} belongs to a kvstore that this process did not start; move it away"
        );
        let listener = ports::open_at(FOURTH_KVSTORE, self.addr).await?;
        let note = "While this file exists, dronedispatch starts a fourth kvstore.\n";
        service::files::write_private(&self.marker, note).with_context(|| format!("cannot write {:?}", self.marker))?;
        Ok(self.run_on(listener)?)
    }

    /// Runs it on a listener that is open already.
    ///
    /// # Errors
    /// When the listener has no address.
    pub(crate) fn run_on(&mut self, listener: TcpListener) -> std::io::Result<()> {
        // It keeps a port that was chosen freely, because the kvfronts may have been told this one for its name.
        self.addr = listener.local_addr()?;
        let mut config = self.config.clone();
        config.door.published = Some(self.addr.into());
        let names = (FOURTH_KVSTORE.to_owned(), "kvstore");
        let switch = Switch::new(names, Some(self.addr), STORE_ACTIONS, Some(config.db_file.clone()));
        let start = Box::new(move |listener, stop| kvstore::run(config.clone(), listener, stop));
        let stop = Shutdown::new();
        let (own, running) = (Arc::clone(&switch), Arc::clone(&switch).run(listener, start, stop.clone()));
        let task = tokio::spawn(async move {
            if let Err(error) = running.await {
                status::say_error(&format!("{FOURTH_KVSTORE}: {error:#}; `join` starts it again"));
            }
            own.reached(Mode::Stopped);
        });
        self.life = Some(Life { switch, stop, task });
        Ok(())
    }

    /// Ends it and keeps its files.
    pub(crate) async fn end(&mut self) {
        if let Some(life) = self.life.as_mut().filter(|life| !life.task.is_finished()) {
            life.stop.stop();
            // A panic has been printed already.
            let _ = (&mut life.task).await;
        }
    }

    /// Ends it and deletes its files.
    ///
    /// # Errors
    /// They cannot be deleted. Then it still exists.
    pub(crate) async fn discard(&mut self) -> anyhow::Result<()> {
        self.end().await;
        if let Some(switch) = self.switch() {
            switch.request(Action::Stop)?;
            switch.request(Action::Wipe)?;
            std::fs::remove_file(&self.marker).with_context(|| format!("cannot delete {:?}", self.marker))?;
        }
        self.life = None;
        Ok(())
    }
}

//! Opens connections to one configured member, and hands out only those that lead to [our cluster](crate::identity).

use std::sync::Arc;
use std::time::Duration;

use http_client::leads_to;
use tokio::time::timeout;

use crate::connection::CONNECT_TIMEOUT;
use crate::identity::{Identity, Shown};
use crate::{Connection, Error, Security};

/// A log-in outlasts its callers. Otherwise a busy member would get the next one while it still hashes for the last.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(crate) struct Endpoint {
    /// Its place in the list of members.
    pub(crate) number: usize,
    pub(crate) address: String,
    pub(crate) security: Security,
    pub(crate) identity: Arc<Identity>,
}

impl Endpoint {
    /// Connects and logs in. Another cluster gets the password only if it hides its id.
    pub(crate) async fn open(self) -> Result<Connection, Error> {
        let forget = |_: &Error| {
            self.identity.record(self.number, Shown::default());
        };
        let connection = self.connect().await.inspect_err(forget)?;
        if connection.cluster != 0 {
            self.admit(&connection).await?;
            return self.log_in(connection).await;
        }
        let connection = self.log_in(connection).await.inspect_err(forget)?;
        self.admit(&connection).await?;
        Ok(connection)
    }

    /// Connects and asks for the cluster.
    pub(crate) async fn connect(&self) -> Result<Connection, Error> {
        let identified = async { Connection::connect(&self.address, &self.security).await?.identify().await };
        timeout(CONNECT_TIMEOUT, identified).await.map_err(|_| self.no_connection())?
    }

    async fn log_in(&self, connection: Connection) -> Result<Connection, Error> {
        let logged_in = timeout(LOGIN_TIMEOUT, connection.log_in(&self.security)).await;
        logged_in.map_err(|_| Error::Lost(format!("{}: no log-in within {LOGIN_TIMEOUT:?}", self.address)))?
    }

    async fn admit(&self, connection: &Connection) -> Result<(), Error> {
        let shown = Shown { cluster: connection.cluster, is_current: leads_to(&self.address, connection.peer).await };
        let is_news = self.identity.record(self.number, shown);
        self.identity.admit(shown).await.map_err(|reason| {
            if is_news {
                tracing::warn!(member = self.address, addr = %connection.peer, "an etcd member is not used: {reason}");
            }
            Error::Unreachable(format!("{}: {reason}", self.address))
        })
    }

    /// Checks the id that a connection has shown, before anything is sent on it.
    pub(crate) fn check_connection(&self, connection: &Connection) -> Result<(), Error> {
        let checked = self.identity.check(connection.cluster);
        checked.map_err(|rejection| Error::Unreachable(format!("{}: {rejection}", self.address)))
    }

    /// Checks the id of a response. Its call may have taken effect in the other cluster.
    pub(crate) fn check_response(&self, cluster: u64) -> Result<(), Error> {
        let checked = self.identity.check(cluster);
        checked.map_err(|rejection| Error::Lost(format!("{}: {rejection}", self.address)))
    }

    pub(crate) fn no_connection(&self) -> Error {
        Error::Unreachable(format!("{}: no connection within {CONNECT_TIMEOUT:?}", self.address))
    }
}

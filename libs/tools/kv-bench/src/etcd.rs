//! The benchmark's operations on etcd. Each client has a connection of its own.

use bytes::Bytes;
use etcd::messages::{
    Compare, DeleteRangeRequest, Header, KeyValue, PutRequest, RangeRequest, RequestOp, StatusRequest, TxnRequest,
};
use etcd::{Connection, Security};

use crate::client::{Client, Connect, OpError, Swap, clip, number_in};
use crate::work::{KEY_PREFIX, PREFIX_END};

/// An etcd cluster. Clients are spread over these members.
#[derive(Debug, Clone)]
pub(crate) struct Etcd {
    /// `host:port` of each.
    pub(crate) members: Vec<String>,
}

impl Etcd {
    /// Whether all members know the same leader.
    pub(crate) async fn is_ready(&self) -> Result<(), OpError> {
        self.leader().await.map(drop)
    }

    /// The same cluster, with all clients at its current leader.
    pub(crate) async fn leader_only(&self) -> Result<Self, OpError> {
        let members = vec![self.leader().await?];
        Ok(Self { members })
    }

    /// The leader that all members agree on.
    async fn leader(&self) -> Result<String, OpError> {
        let mut leader = None;
        for (i, member) in self.members.iter().enumerate() {
            let status = self.connect(i).await?.0.call(&StatusRequest {}).await?;
            let itself = status.header.map_or(0, |header| header.member_id);
            match status.leader {
                0 => return Err(OpError::Refused(format!("the etcd member {member} reports no leader"))),
                id if id == itself => leader = Some(member.clone()),
                _ => {}
            }
        }
        leader.ok_or_else(|| OpError::Refused("no etcd member is the leader".to_owned()))
    }
}

impl Connect for Etcd {
    type Client = EtcdClient;

    async fn connect(&self, client: usize) -> Result<EtcdClient, OpError> {
        let member = &self.members[client % self.members.len()];
        Ok(EtcdClient(Connection::open(member, &Security::default()).await?))
    }
}

impl From<etcd::Error> for OpError {
    fn from(error: etcd::Error) -> Self {
        match error {
            etcd::Error::Unreachable(why) | etcd::Error::Lost(why) => Self::Connection(why),
            error => Self::Refused(clip(&error.to_string())),
        }
    }
}

/// A connection to a member.
#[derive(Debug)]
pub(crate) struct EtcdClient(Connection);

impl EtcdClient {
    async fn range(&self, key: &str, range_end: &str, limit: i64) -> Result<Vec<KeyValue>, OpError> {
        let question = RangeRequest { key: owned(key), range_end: owned(range_end), limit, serializable: false };
        Ok(self.0.call(&question).await?.kvs)
    }
}

fn owned(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn put(key: &str, value: &str) -> RequestOp {
    RequestOp::put(owned(key), owned(value))
}

fn written(header: Option<&Header>) -> Result<i64, OpError> {
    match header {
        Some(header) if header.revision > 0 => Ok(header.revision),
        _ => Err(OpError::wrong("the response to a write has no revision")),
    }
}

fn current(kvs: &[KeyValue], key: &str) -> Result<(u64, i64), OpError> {
    match kvs {
        [kv] if kv.key == key.as_bytes() => Ok((number_in(&kv.value)?, kv.mod_revision)),
        _ => Err(OpError::wrong(format!("{} keys, not {key}", kvs.len()))),
    }
}

impl Client for EtcdClient {
    /// The revision of the key's last change.
    type Version = i64;

    async fn get(&mut self, key: &str) -> Result<(), OpError> {
        self.current(key).await.map(drop)
    }

    async fn put(&mut self, key: &str, value: &str) -> Result<(), OpError> {
        let question = PutRequest { key: owned(key), value: owned(value) };
        let answer = self.0.call(&question).await?;
        written(answer.header.as_ref()).map(drop)
    }

    async fn create(&mut self, key: &str, value: &str) -> Result<(), OpError> {
        let question =
            TxnRequest { compare: vec![Compare::absent(owned(key))], success: vec![put(key, value)], failure: vec![] };
        let answer = self.0.call(&question).await?;
        match answer.succeeded {
            true => written(answer.header.as_ref()).map(drop),
            false => Err(OpError::wrong(format!("{key} exists already"))),
        }
    }

    async fn current(&mut self, key: &str) -> Result<(u64, i64), OpError> {
        let kvs = self.range(key, "", 0).await?;
        current(&kvs, key)
    }

    async fn swap(&mut self, key: &str, version: &i64, value: &str) -> Result<Swap<i64>, OpError> {
        let question = TxnRequest {
            compare: vec![Compare::changed_at(owned(key), *version)],
            success: vec![put(key, value)],
            failure: vec![RequestOp::get(owned(key))],
        };
        let answer = self.0.call(&question).await?;
        if answer.succeeded {
            return Ok(Swap::Won(written(answer.header.as_ref())?));
        }
        let (number, version) = current(answer.found(), key)?;
        Ok(Swap::Lost(number, version))
    }

    async fn put_all(&mut self, keys: &[String], value: &str) -> Result<(), OpError> {
        let question =
            TxnRequest { success: keys.iter().map(|key| put(key, value)).collect(), ..TxnRequest::default() };
        let answer = self.0.call(&question).await?;
        match answer.succeeded && answer.responses.len() == keys.len() {
            true => written(answer.header.as_ref()).map(drop),
            false => Err(OpError::wrong("a transaction was not applied completely")),
        }
    }

    async fn scan(&mut self, after: &str, limit: usize) -> Result<(), OpError> {
        // The key that follows directly in byte order.
        let first = if after.is_empty() { KEY_PREFIX.to_owned() } else { format!("{after}\0") };
        let most = i64::try_from(limit).map_err(OpError::wrong)?;
        let kvs = self.range(&first, PREFIX_END, most).await?;
        if kvs.len() != limit {
            return Err(OpError::wrong(format!("a page has {} keys; expected {limit}", kvs.len())));
        }
        kvs.iter().try_for_each(|kv| number_in(&kv.value).map(drop))
    }

    /// The lock has no lease. It would stay after a crash, but it is the cheapest kind.
    async fn lock_unlock(&mut self, key: &str) -> Result<(), OpError> {
        self.create(key, "").await?;
        let question = DeleteRangeRequest { key: owned(key) };
        let answer = self.0.call(&question).await?;
        match answer.deleted {
            1 => Ok(()),
            other => Err(OpError::wrong(format!("{other} locks released"))),
        }
    }
}

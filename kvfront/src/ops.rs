//! The operations of the KV API, independent of HTTP. Each checks its input and builds a register command. [`crate::model::response`] turns the
//! outcome into a response.
//!
//! Single requests and batches run through the same functions, so their responses agree.

use std::sync::Arc;

use kv_api::{
    CasAnswer, CasRequest, DeleteQuery, IncrAnswer, IncrRequest, LockAnswer, Operation, PutAnswer, PutBody,
    RequestName, Version,
};
use register::command::{Command, ExactJson, Expect, Precondition};
use register::paxos::proposer::Consistency;
use register::{Ballot, Key};

use crate::engine::Engine;
use crate::model::command::{ClientRequest, KeyCommand};
use crate::model::response::{Found, OpError, OpResponse};

/// For this long after the time in its request id, the first attempt at an increment is taken to be the only one. It is the deadline of an
/// operation, before which a client has no reason to retry.
const FIRST_INCREMENT_MS: u64 = 2_000;

/// The KV operations: an engine, with the defaults and limits of requests.
#[derive(Debug)]
pub(crate) struct Ops {
    pub(crate) engine: Engine,
    /// For gets and puts that specify none.
    pub default_consistency: Consistency,
    /// Largest value, in bytes of JSON text.
    pub max_value_bytes: usize,
}

/// One attempt of a write that has a request id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Attempt {
    /// The request id, the same in all attempts.
    pub name: RequestName,
    /// It is known that no other attempt was made before.
    pub is_first: bool,
}

impl Attempt {
    fn request(self, command: &Command) -> ClientRequest {
        let first_ms = self.name.first_attempt_unix_ms();
        // An increment that waited in a paused kvfront would count a second time. Other changes rely on `is_first` however old they are.
        let may_be_overtaken = self.is_first && matches!(command, Command::Increment { .. });
        ClientRequest {
            id: self.name.id(),
            first_attempt_unix_ms: (!self.is_first || may_be_overtaken).then_some(first_ms),
            first_until_unix_ms: may_be_overtaken.then_some(first_ms + FIRST_INCREMENT_MS),
        }
    }
}

impl Ops {
    /// Reads a key.
    ///
    /// # Errors
    /// [`OpError::NotFound`] and the failures of any operation.
    pub(crate) async fn get(&self, key: &str, consistency: Option<Consistency>) -> Result<Found, OpError> {
        let get = command(data_key(key)?, Command::Get, self.consistency(consistency), None);
        self.engine.run(get).await?.for_get()
    }

    /// Writes a value; with a precondition, only while that holds.
    ///
    /// # Errors
    /// [`OpError::PreconditionFailed`], and those of any operation. A fence that is too low is a response, not an error.
    pub(crate) async fn put(
        &self,
        key: &str,
        body: &PutBody,
        precondition: Option<Precondition>,
        consistency: Option<Consistency>,
        attempt: Option<Attempt>,
    ) -> Result<PutAnswer, OpError> {
        let key = data_key(key)?;
        let put = match precondition {
            None => command(key, self.put_command(body)?, self.consistency(consistency), attempt),
            Some(precondition) => {
                let put = Command::WriteIf {
                    expect: Expect::Versions(precondition),
                    new: Some(self.checked_value(body.value.get())?),
                    ttl_ms: body.ttl_sec.map(kv_api::ttl_ms).transpose()?,
                    fence: body.fence,
                };
                linearizable(key, put, attempt)
            }
        };
        self.engine.run(put).await?.if_precondition_held()?.for_put(self.engine.rf())
    }

    /// Compare-and-swap: writes a value only if the current one is as expected.
    ///
    /// # Errors
    /// Those of any operation. A value or version that differs is a response, not an error.
    pub(crate) async fn cas(&self, body: &CasRequest, attempt: Option<Attempt>) -> Result<CasAnswer, OpError> {
        let key = data_key(&body.key)?;
        let cas = self.cas_command(body)?;
        self.engine.run(linearizable(key, cas, attempt)).await?.for_cas()
    }

    /// Adds to an integer.
    ///
    /// # Errors
    /// [`OpError::NotAnInteger`], [`OpError::Overflow`], and those of any operation. A fence that is too low is a response, not an error.
    pub(crate) async fn incr(&self, body: &IncrRequest, attempt: Option<Attempt>) -> Result<IncrAnswer, OpError> {
        let incr = linearizable(data_key(&body.key)?, incr_command(body)?, attempt);
        let now_ms = self.engine.clocks().now_unix_ms();
        let first = attempt.filter(|attempt| attempt.is_first);
        let age_ms = first.map_or(0, |first| now_ms.saturating_sub(first.name.first_attempt_unix_ms()));
        match self.engine.run(incr).await {
            Err(OpError::Unknown(reason)) if age_ms >= FIRST_INCREMENT_MS => Err(OpError::Unknown(format!(
                "{reason}; this first attempt counts as a retry, because its Request-Id is {age_ms} ms old and less than \
                 {FIRST_INCREMENT_MS} ms are expected; check the client's clock"
            ))),
            response => response?.for_incr(),
        }
    }

    /// Deletes a key; with a version or a precondition, only while that holds.
    ///
    /// # Errors
    /// [`OpError::PreconditionFailed`], and those of any operation. A version that differs is a response, not an error.
    pub(crate) async fn delete(
        &self,
        key: &str,
        query: &DeleteQuery,
        precondition: Option<Precondition>,
        attempt: Option<Attempt>,
    ) -> Result<CasAnswer, OpError> {
        let key = data_key(key)?;
        let Some(precondition) = precondition else {
            let delete = delete_command(query)?;
            return self.engine.run(linearizable(key, delete, attempt)).await?.for_delete();
        };
        if query.version.is_some() {
            return Err(OpError::Invalid(kv_http::VERSION_AND_PRECONDITION.to_owned()));
        }
        let delete =
            Command::WriteIf { expect: Expect::Versions(precondition), new: None, ttl_ms: None, fence: query.fence };
        let response = self.engine.run(linearizable(key, delete, attempt)).await?;
        response.if_precondition_held()?.for_delete()
    }

    /// Takes a lock for `ttl_sec`.
    ///
    /// # Errors
    /// Those of any operation. A lock that is held is a response, not an error.
    pub(crate) async fn acquire(
        &self,
        name: &str,
        ttl_sec: Option<f64>,
        owner: Option<&str>,
        attempt: Option<Attempt>,
    ) -> Result<LockAnswer, OpError> {
        self.engine.run(acquisition(name, ttl_sec, owner, attempt)?).await?.for_lock()
    }

    /// Releases the lock held by `token` or, without a token, one taken without an owner. Returns false if somebody else holds it.
    ///
    /// # Errors
    /// Those of any operation.
    pub(crate) async fn release(
        &self,
        name: &str,
        token: Option<&str>,
        attempt: Option<Attempt>,
    ) -> Result<bool, OpError> {
        let key = lock_key(name)?;
        let release = release_command(token)?;
        self.engine.run(linearizable(key, release, attempt)).await?.for_release()
    }

    /// The command of an operation of a batch, checked like that of its own call.
    ///
    /// # Errors
    /// The operation is invalid.
    pub(crate) fn command_in_batch(&self, op: &Operation, attempt: Option<Attempt>) -> Result<KeyCommand, OpError> {
        let (name, is_lock) = op.target();
        let key = if is_lock { lock_key(name) } else { data_key(name) }?;
        let change = match op {
            Operation::Get(_) => return Ok(command(key, Command::Get, self.default_consistency, None)),
            Operation::Put(_, body) => {
                return Ok(command(key, self.put_command(body)?, self.default_consistency, attempt));
            }
            Operation::Cas(body) => self.cas_command(body),
            Operation::Incr(body) => incr_command(body),
            Operation::Delete(_, query) => delete_command(query),
            Operation::Lock(_, query) => acquire_command(query.ttl_sec, query.owner.as_deref(), attempt),
            Operation::Unlock(_, query) => release_command(query.token.as_deref()),
        };
        Ok(linearizable(key, change?, attempt))
    }

    /// Runs one operation of a batch by itself.
    ///
    /// # Errors
    /// Those of its own call.
    pub(crate) async fn run_in_batch(&self, op: &Operation, attempt: Option<Attempt>) -> Result<OpResponse, OpError> {
        let command = self.command_in_batch(op, attempt)?;
        self.engine.run(command).await?.for_op(op, self.engine.rf())
    }

    /// Extends a lock that `token` still holds.
    ///
    /// # Errors
    /// Those of any operation.
    pub(crate) async fn renew(
        &self,
        name: &str,
        token: &str,
        ttl_sec: Option<f64>,
        attempt: Option<Attempt>,
    ) -> Result<LockAnswer, OpError> {
        let key = lock_key(name)?;
        kv_api::check_name("token", token)?;
        let ttl_ms = kv_api::ttl_ms(ttl_sec.unwrap_or(kv_api::DEFAULT_LOCK_TTL_SEC))?;
        let renew = Command::Renew { token: token.into(), ttl_ms };
        self.engine.run(linearizable(key, renew, attempt)).await?.for_lock()
    }

    /// Parses a request id, from a header or from a field of a batch.
    ///
    /// # Errors
    /// [`OpError::Named`]: it is not a UUID of version 7, or its time is ahead of this clock by more than the allowed skew.
    pub(crate) fn attempt(&self, field: &'static str, name: &str, is_first: bool) -> Result<Attempt, OpError> {
        let wrong = |problem: String| OpError::Named { field, problem };
        let name: RequestName = name.parse().map_err(|e: kv_api::ParseRequestNameError| wrong(e.to_string()))?;
        let clocks = self.engine.clocks();
        let (now_ms, max_ms) = (clocks.wall_unix_ms(), clocks.max_skew_ms());
        let ahead_ms = name.first_attempt_unix_ms().saturating_sub(now_ms);
        if ahead_ms > max_ms {
            return Err(wrong(format!(
                "its time is {ahead_ms} ms ahead of this clock; at most {max_ms} ms are accepted (MAX_CLOCK_SKEW_MS)"
            )));
        }
        Ok(Attempt { name, is_first })
    }

    fn put_command(&self, body: &PutBody) -> Result<Command, OpError> {
        Ok(Command::Put {
            value: self.checked_value(body.value.get())?,
            ttl_ms: body.ttl_sec.map(kv_api::ttl_ms).transpose()?,
            fence: body.fence,
        })
    }

    fn cas_command(&self, body: &CasRequest) -> Result<Command, OpError> {
        let new = self.checked_value(body.new.get())?;
        let expect = match (&body.old, &body.version) {
            (Some(_), Some(_)) => return Err(OpError::Invalid("old, version: give one of them, not both".to_owned())),
            (None, Some(version)) => Expect::Version(version.as_ref().map(parse_version).transpose()?),
            (old, None) => Expect::Exact(ExactJson::new(old.as_ref().map_or("null", |old| old.get()))),
        };
        Ok(Command::WriteIf {
            expect,
            new: Some(new),
            ttl_ms: body.ttl_sec.map(kv_api::ttl_ms).transpose()?,
            fence: body.fence,
        })
    }

    fn consistency(&self, requested: Option<Consistency>) -> Consistency {
        requested.unwrap_or(self.default_consistency)
    }

    fn checked_value(&self, value: &str) -> Result<Arc<str>, OpError> {
        let (bytes, max) = (value.len(), self.max_value_bytes);
        if bytes > max { Err(OpError::TooLarge { bytes, max }) } else { Ok(value.into()) }
    }
}

fn command(key: Key, command: Command, consistency: Consistency, attempt: Option<Attempt>) -> KeyCommand {
    KeyCommand { request: attempt.map(|attempt| attempt.request(&command)), key, command, consistency }
}

fn linearizable(key: Key, change: Command, attempt: Option<Attempt>) -> KeyCommand {
    command(key, change, Consistency::Quorum, attempt)
}

fn incr_command(body: &IncrRequest) -> Result<Command, OpError> {
    Ok(Command::Increment {
        by: body.by.unwrap_or(kv_api::DEFAULT_INCREMENT),
        ttl_ms: body.ttl_sec.map(kv_api::ttl_ms).transpose()?,
        fence: body.fence,
    })
}

fn delete_command(query: &DeleteQuery) -> Result<Command, OpError> {
    Ok(Command::Delete { version: query.version.as_ref().map(parse_version).transpose()?, fence: query.fence })
}

/// The checked command that takes a lock.
pub(crate) fn acquisition(
    name: &str,
    ttl_sec: Option<f64>,
    owner: Option<&str>,
    attempt: Option<Attempt>,
) -> Result<KeyCommand, OpError> {
    let key = lock_key(name)?;
    Ok(linearizable(key, acquire_command(ttl_sec, owner, attempt)?, attempt))
}

fn acquire_command(ttl_sec: Option<f64>, owner: Option<&str>, attempt: Option<Attempt>) -> Result<Command, OpError> {
    let ttl_ms = kv_api::ttl_ms(ttl_sec.unwrap_or(kv_api::DEFAULT_LOCK_TTL_SEC))?;
    if let Some(owner) = owner {
        kv_api::check_name("owner", owner)?;
    }
    // Every attempt uses the same token. Otherwise a retry would not recognize the lock that an earlier attempt took.
    let token: Arc<str> = match attempt {
        Some(attempt) => attempt.name.lock_token().into(),
        None => format!("{:032x}", rand::random::<u128>()).into(),
    };
    Ok(Command::Acquire { token, owner: owner.map(Arc::from), ttl_ms })
}

fn release_command(token: Option<&str>) -> Result<Command, OpError> {
    if let Some(token) = token {
        kv_api::check_name("token", token)?;
    }
    Ok(Command::Release { token: token.map(Arc::from) })
}

fn data_key(name: &str) -> Result<Key, OpError> {
    kv_api::check_key(name)?;
    Ok(Key::data(name))
}

fn lock_key(name: &str) -> Result<Key, OpError> {
    kv_api::check_key(name)?;
    Ok(Key::lock(name))
}

fn parse_version(version: &Version) -> Result<Ballot, OpError> {
    version.ballot().map_err(|e| OpError::Invalid(format!("version: {e}")))
}

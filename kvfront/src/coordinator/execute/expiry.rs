//! Commits the tombstones of expired values.

use register::Key;
use register::command::{Answer, Command};
use register::paxos::proposer::{Consistency, Outcome};

use super::{Coordinator, retry_of};
use crate::coordinator::driver::Scope;
use crate::metrics::OpKind;

impl Coordinator {
    /// Reads keys concurrently, which commits the tombstone of each expired value and repairs outdated copies. Unlike [`Self::settle`], it
    /// writes nothing if a key was renewed or another kvfront was faster. Returns how many keys are absent.
    pub(crate) async fn expire(&self, keys: Vec<Key>) -> usize {
        let mut driver = self.driver();
        for (number, key) in (0..).zip(keys) {
            // Rule: the background expiry skips a key that the same kvfront is changing for a client. Otherwise its prepare would preempt
            // the client that is taking over an expired lock.
            //
            // The node reports the key again if it is still expired.
            let Some(turn) = self.key_queues.begin(&key, false) else {
                continue;
            };
            let retry = retry_of(None, &self.clocks);
            let mut read = self.running(key, Command::Get, retry, Consistency::Quorum, Some(turn), Scope::AnyDocument);
            // No client has requested it.
            read.kind = OpKind::Settle;
            driver.start(number, read);
        }
        let mut absent = 0;
        loop {
            let ended = driver.next().await;
            if ended.is_empty() {
                return absent;
            }
            for (_, finished) in ended {
                match finished.outcome {
                    Outcome::Answered { answer, .. } => absent += usize::from(answer == Answer::Absent),
                    outcome => tracing::debug!(?outcome, "a value could not be expired yet"),
                }
            }
        }
    }
}

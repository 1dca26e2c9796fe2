//! Pauses a single drone: it stands still and is silent, as if it had broken down.
//!
//! The pause is the field `freeze_until` in the drone's record, so the simulator needs no extra code. The
//! field is renewed while the pause lasts, and expires soon after this program has ended.

use std::sync::Arc;
use std::time::Duration;

use domain::fleet_kind::Pilot;
use kv_client::{Kv, KvError};
use serde_json::{Map, Value};
use service::Shutdown;

use super::switch::{Mode, Switch};

/// How long a written pause lasts.
const FREEZE: Duration = Duration::from_secs(60);
/// How often it is renewed.
const RENEW_EVERY: Duration = Duration::from_secs(20);
/// Time between attempts. They can fail because the simulator writes the record too.
const RETRY_EVERY: Duration = Duration::from_millis(100);

/// Pauses and resumes the drone as its switch says, until `stop`.
pub(crate) async fn follow(switch: Arc<Switch>, kv: Kv, stop: Shutdown) {
    let mut wanted = switch.subscribe();
    let mut written = Mode::Running;
    loop {
        let mode = *wanted.borrow_and_update();
        let until = (mode == Mode::Paused).then(|| service::clock::unix_sec() + FREEZE.as_secs_f64());
        let mut pause = RENEW_EVERY;
        if mode != written || until.is_some() {
            match freeze(&kv, &switch.name, until).await {
                Ok(true) => {
                    written = mode;
                    switch.reached(mode);
                }
                Ok(false) => pause = RETRY_EVERY,
                Err(error) => {
                    tracing::warn!(drone = switch.name, %error, "cannot update the record; retrying");
                    pause = RETRY_EVERY;
                }
            }
        }
        tokio::select! {
            changed = wanted.changed() => if changed.is_err() { return },
            goes_on = stop.sleep(pause) => if !goes_on { return },
        }
    }
}

/// Writes `freeze_until` (Unix seconds) into the drone's record, or removes it. Returns false when there is
/// no record or another writer was faster. A real drone that has taken over the id is never paused.
async fn freeze(kv: &Kv, drone: &str, until: Option<f64>) -> Result<bool, KvError> {
    let key = domain::keys::drone(drone);
    let Some(found) = kv.get::<Map<String, Value>>(&key).await? else {
        return Ok(false);
    };
    let mut record = found.value;
    match until.filter(|_| Pilot::of(drone, record.get("self_reporting")) == Pilot::Simulator) {
        Some(until) => record.insert("freeze_until".to_owned(), until.into()),
        None => record.remove("freeze_until"),
    };
    let swap = kv.cas_version(&key, Some(&found.version), &record, None).await?;
    Ok(swap.is_done())
}

#[cfg(test)]
mod tests {
    use kv_client::testing::FakeKv;
    use serde_json::json;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::chaos::DRONE_ACTIONS;
    use crate::chaos::switch::Action;

    async fn is_frozen(kv: &Kv, expected: bool) {
        let deadline = Instant::now() + Duration::from_secs(10);
        loop {
            let record = kv.get::<Value>("drone:drone-1").await.unwrap().unwrap().value;
            if record["freeze_until"].is_number() == expected {
                assert_eq!(record["battery"], 80, "the rest stays");
                return;
            }
            assert!(Instant::now() < deadline, "{record}");
            sleep(Duration::from_millis(5)).await;
        }
    }

    #[tokio::test]
    async fn a_real_drone_is_not_paused() {
        let (fake, record) = (FakeKv::start().await, json!({"id": "drone-1", "self_reporting": true}));
        fake.set("drone:drone-1", &record);
        assert!(freeze(&fake.client(), "drone-1", Some(1.0)).await.unwrap());
        assert_eq!(fake.value("drone:drone-1"), Some(record));
    }

    #[tokio::test]
    async fn a_drone_is_paused_and_goes_on() {
        let fake = FakeKv::start().await;
        let kv = fake.client();
        let switch = Switch::new(("drone-1".to_owned(), "drone"), None, DRONE_ACTIONS, None);
        let stop = Shutdown::new();
        let following = tokio::spawn(follow(Arc::clone(&switch), fake.client(), stop.clone()));
        switch.request(Action::Pause).unwrap();
        // Its record may come later.
        kv.put("drone:drone-1", &json!({"id": "drone-1", "battery": 80})).await.unwrap();
        is_frozen(&kv, true).await;
        switch.request(Action::Start).unwrap();
        is_frozen(&kv, false).await;
        assert!(switch.request(Action::Stop).is_err());
        stop.stop();
        following.await.unwrap();
    }
}

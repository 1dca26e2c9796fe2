//! `GET /playback`: the fleet and the counts of deliveries during the last 15 minutes.
//!
//! Every gateway records from its start, with or without viewers. Frames are taken at whole seconds of the clock, so all gateways show
//! the same moments. Orders are not recorded, because the `history` in their records gives their status at any time.

use std::collections::VecDeque;
use std::io::{self, Read as _, Write as _};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Map, Value};
use service::auth::Right;
use service::http::route::{Route, get};
use service::http::{ApiError, Query};
use service::memory::scaled;
use service::{Heartbeat, Shutdown};

use crate::api::handler::raw_json;
use crate::clock::Clock;
use crate::feed::Feed;
use crate::stats::{Counts, Stats};
use crate::zones::Zones;

/// How far the recording reaches back.
const LENGTH_SEC: f64 = 900.0;
/// A larger fleet gets fewer frames, so that memory and processor time do not grow with it.
const DRONES_PER_SEC: usize = 250;
/// Most bytes of compressed frames. Only records with very long texts reach it; then the recording is shorter.
const BYTES_MAX: usize = 32 << 20;
/// Most frames in one response.
const RESPONSE_FRAMES_MAX: usize = 30;
/// A movement needs two frames. The third lets the page fetch ahead while it plays.
const RESPONSE_FRAMES_MIN: usize = 3;
/// A response takes no further frame beyond this size, once it has [`RESPONSE_FRAMES_MIN`].
const RESPONSE_BYTES: usize = 512 << 10;
/// The fields of a drone that the page shows.
const DRONE_FIELDS: [&str; 16] = [
    "id",
    "type",
    "status",
    "battery",
    "pos",
    "zone",
    "current_delivery",
    "at_charge",
    "charge_at",
    "charge_queue",
    "out_of_service",
    "recall",
    "trouble",
    "faults",
    "stranded",
    "wait_at",
];

/// Query of `GET /playback`.
#[derive(Debug, Deserialize, JsonSchema)]
struct PlaybackQuery {
    /// The moment, in Unix seconds. The default is the oldest recorded one.
    #[schemars(with = "Option<f64>")]
    at: Option<String>,
}

// `Recording` stores the JSON of each frame, and joins the texts into this shape.
/// A part of the recording.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "describes the API")]
struct Playback {
    /// Oldest first.
    #[schemars(length(max = RESPONSE_FRAMES_MAX))]
    frames: Vec<PlaybackFrame>,
}

/// The fleet and the counts of deliveries at one moment.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "describes the API")]
struct PlaybackFrame {
    /// When it was recorded, Unix seconds.
    at: f64,
    /// The time until the next frame is due.
    every_sec: f64,
    deliveries: Counts,
    #[schemars(description = format!("Each drone with `{}`, if its record has them.", DRONE_FIELDS.join("`, `")))]
    drones: Vec<Map<String, Value>>,
}

pub(crate) fn route(recording: Arc<Recording>) -> Route<()> {
    let playback = move |Query(query): Query<PlaybackQuery>| async move {
        let body = recording.read(query.at()?);
        body.map(raw_json).map_err(|error| ApiError::internal(format!("the recording cannot be read: {error}")))
    };
    get("/playback", Right::View, playback)
        .doc("getPlayback", "Get the fleet and the counts at a moment of the last 15 minutes")
        .response::<Playback>(200, "The frame of that moment, or else the oldest, and some that follow")
        .errors(&[422])
}

impl PlaybackQuery {
    /// The requested time in Unix seconds, or 0 for the oldest frame.
    ///
    /// # Errors
    /// 422.
    fn at(&self) -> Result<f64, ApiError> {
        let Some(text) = &self.at else { return Ok(0.0) };
        let at = text.parse().ok().filter(|at: &f64| at.is_finite());
        at.ok_or_else(|| {
            ApiError::invalid(format!("at: got {text:?}; expected a time in Unix seconds")).with_field("at")
        })
    }
}

/// The frames, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Recording {
    frames: Mutex<VecDeque<Frame>>,
}

#[derive(Debug, Clone)]
struct Frame {
    /// Unix seconds.
    at: f64,
    /// Its JSON, compressed.
    deflated: Bytes,
}

/// A drone's record with only the [`DRONE_FIELDS`].
struct RecordedDrone<'a>(&'a Map<String, Value>);

impl Serialize for RecordedDrone<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(DRONE_FIELDS.iter().filter_map(|field| self.0.get_key_value(*field)))
    }
}

fn drones_json(drones: &[&Map<String, Value>]) -> String {
    let drones: Vec<_> = drones.iter().copied().map(RecordedDrone).collect();
    serde_json::to_string(&drones).expect("values that were read from JSON can be written as JSON")
}

impl Recording {
    fn push(&self, at: f64, every_sec: f64, counts: Counts, drones: &str) -> io::Result<()> {
        let counts = serde_json::to_string(&counts)?;
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
        write!(encoder, r#"{{"at":{at},"every_sec":{every_sec},"deliveries":{counts},"drones":{drones}}}"#)?;
        let deflated = encoder.finish()?.into_boxed_slice().into();
        let mut frames = self.frames.lock();
        // The upper end keeps the frames in order when the clock is set back.
        frames.retain(|frame| (at - LENGTH_SEC..at).contains(&frame.at));
        frames.push_back(Frame { at, deflated });
        while frames.iter().map(|frame| frame.deflated.len()).sum::<usize>() > scaled(BYTES_MAX) {
            frames.pop_front();
        }
        Ok(())
    }

    /// The body of a response: the frame that shows the moment `at`, or else the oldest, and some that follow.
    ///
    /// # Errors
    /// When a frame cannot be decompressed.
    fn read(&self, at: f64) -> io::Result<Bytes> {
        let chosen: Vec<Frame> = {
            let frames = self.frames.lock();
            let first = frames.partition_point(|frame| frame.at <= at).saturating_sub(1);
            frames.range(first..).take(RESPONSE_FRAMES_MAX).cloned().collect()
        };
        let mut body = br#"{"frames":["#.to_vec();
        for (index, frame) in chosen.iter().enumerate() {
            if index >= RESPONSE_FRAMES_MIN && body.len() > RESPONSE_BYTES {
                break;
            }
            if index > 0 {
                body.push(b',');
            }
            DeflateDecoder::new(&*frame.deflated).read_to_end(&mut body)?;
        }
        body.extend_from_slice(b"]}");
        Ok(body.into())
    }
}

/// Seconds between two frames of a fleet of this size.
fn every_sec(drones: usize) -> f64 {
    drones.div_ceil(DRONES_PER_SEC).max(1) as f64
}

/// When the first frame after `now` is due for a fleet of this size. Both times are Unix seconds.
fn next_frame_at(now: f64, drones: usize) -> f64 {
    let every_sec = every_sec(drones);
    ((now / every_sec).floor() + 1.0) * every_sec
}

/// Records until `shutdown`.
pub(crate) async fn record(
    recording: Arc<Recording>,
    feed: Arc<Feed>,
    stats: Arc<Stats>,
    zones: Arc<Zones>,
    clock: Clock,
    beat: Heartbeat,
    shutdown: Shutdown,
) {
    // The gateway accepts orders without a recording, so this check is healthy from the start.
    beat.ok();
    let mut fleet_size = 0;
    loop {
        let now = clock();
        let at = next_frame_at(now, fleet_size);
        if !shutdown.sleep(Duration::from_secs_f64(at - now)).await {
            return;
        }
        // A gateway that was paused must not record the present under an earlier time.
        if clock() > next_frame_at(at, fleet_size) {
            continue;
        }
        let Some((size, drones)) = feed.with_drones(|drones| (drones.len(), drones_json(drones))) else {
            continue;
        };
        fleet_size = size;
        let counts = match stats.unchanged() {
            Some(counts) if zones.has_kv_responded() => Ok(counts),
            _ => tokio::select! {
                counts = stats.refresh() => counts,
                () = shutdown.stopped() => return,
            },
        };
        // Without the KV this gateway's drone positions are stale. It skips the frame, which another gateway may have recorded.
        let Ok(counts) = counts else { continue };
        match recording.push(at, every_sec(fleet_size), counts, &drones) {
            Ok(()) => beat.ok(),
            Err(error) => beat.failed(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn recorded(seconds: impl Iterator<Item = u32>, drones: &str) -> Recording {
        let recording = Recording::default();
        seconds.for_each(|at| recording.push(at.into(), 1.0, Counts::default(), drones).unwrap());
        recording
    }

    fn times(recording: &Recording, at: f64) -> Vec<u64> {
        let body: Value = serde_json::from_slice(&recording.read(at).unwrap()).unwrap();
        body["frames"].as_array().unwrap().iter().map(|frame| frame["at"].as_u64().unwrap()).collect()
    }

    #[test]
    fn fifteen_minutes_are_kept_and_a_response_begins_at_the_requested_time() {
        assert!(times(&Recording::default(), 5.0).is_empty());
        let recording = recorded((0..=1_000).step_by(10), "[]");
        assert_eq!(times(&recording, 0.0)[0], 100);
        assert_eq!(times(&recording, 0.0).len(), RESPONSE_FRAMES_MAX);
        assert_eq!(times(&recording, 985.5), [980, 990, 1_000]);
        assert_eq!(times(&recording, 1e12), [1_000]);
    }

    #[test]
    fn a_clock_that_is_set_back_leaves_the_frames_in_order() {
        assert_eq!(times(&recorded([1, 2, 3, 4, 2, 3].into_iter(), "[]"), 0.0), [1, 2, 3]);
    }

    #[test]
    fn large_frames_come_three_at_a_time() {
        let drones = json!([{"id": "x".repeat(RESPONSE_BYTES)}]).to_string();
        assert_eq!(times(&recorded(1..=4, &drones), 0.0), [1, 2, 3]);
    }

    #[test]
    fn gateways_record_frames_at_the_same_times() {
        let due = [(100.2, 0), (100.9, 18), (100.0, 1_000), (103.9, 1_000), (101.0, 5_000)]
            .map(|(now, drones)| next_frame_at(now, drones));
        assert_eq!(due.to_vec(), [101.0, 101.0, 104.0, 104.0, 120.0]);
    }
}

//! The gateway's settings.

use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Parser;
use clap::builder::NonEmptyStringValueParser;
use domain::chargers::{DEFAULT_CHARGER_SLOTS, MAX_CHARGER_SLOTS};
use domain::energy::EnergyModel;
use domain::fleet_kind::{FleetKind, PerKind, Simulator};
use domain::keys;
use domain::no_fly::{NoFlyArgs, SetBy};
use domain::zones::{DEFAULT_GRID_COLS, DEFAULT_GRID_ROWS, MAX_GRID_SIDE, ZonesConfig, ZonesError};
use service::origin_check::DoorArgs;
use service::program::Program;
use service::settings::{CommonArgs, SettingError, at_least_one, non_negative, percent, positive};
use service::traces::TraceArgs;
use slo::Spec;

use crate::archive::{Archive, HistoryArgs};
use crate::clock::system_clock;
use crate::dashboard::tiles::Tiles;

/// Port of the gateway unless `LISTEN` says otherwise.
const DEFAULT_PORT: u16 = 8000;

/// Longest attribution of the tiles, bytes.
const ATTRIBUTION_MAX: usize = 200;

/// Shortest and longest time between two events of a stream, milliseconds.
const EVENTS_INTERVAL_MS: RangeInclusive<u64> = 10..=10_000;

/// The public REST API and the dashboard.
#[derive(Debug, Clone, Parser)]
#[command(name = "gateway", version, about)]
pub struct Config {
    /// Address and port to listen on; port 0 picks a free port and prints it
    #[arg(long, env = "LISTEN", default_value_t = SocketAddr::from((Ipv4Addr::UNSPECIFIED, DEFAULT_PORT)), value_name = "ADDRESS:PORT")]
    pub listen: SocketAddr,

    /// Comma-separated kvfront URLs, http://host:port
    #[arg(long, env = "KV_URL", default_value = kv_client::DEFAULT_URL, value_name = "URL")]
    pub kv_url: String,

    /// Comma-separated RabbitMQ URLs, amqp://host:port/vhost; amqps:// for TLS
    #[arg(long, env = "RABBIT_URL", default_value = bus::DEFAULT_URL, value_name = "URL", hide_env_values = true)]
    pub rabbit_url: String,

    /// Who logs in there, and which queues are used
    #[command(flatten)]
    pub broker: bus::BrokerArgs,

    /// Rows of the zone grid, 1 to 32; ignored once the grid is stored in the KV
    #[arg(long, env = "GRID_ROWS", default_value_t = DEFAULT_GRID_ROWS, value_parser = grid_side, value_name = "N",
        help_heading = "City")]
    pub grid_rows: u32,

    /// Columns of the zone grid, 1 to 32; ignored once the grid is stored in the KV
    #[arg(long, env = "GRID_COLS", default_value_t = DEFAULT_GRID_COLS, value_parser = grid_side, value_name = "N",
        help_heading = "City")]
    pub grid_cols: u32,

    /// Zones that nobody flies over
    #[command(flatten)]
    pub no_fly: NoFlyArgs,

    /// Maximum weight of an order, kilograms; heavier ones get 422
    #[arg(long, env = "MAX_WEIGHT_KG", default_value = "100", value_parser = positive, value_name = "KG")]
    pub max_weight_kg: f64,

    /// Queue that announces accepted orders to the dispatcher
    #[arg(long, env = "DELIVERY_REQ_QUEUE", default_value = keys::DELIVERY_REQ_QUEUE, value_parser = NonEmptyStringValueParser::new(), value_name = "NAME",
        help_heading = "Message bus")]
    pub delivery_req_queue: String,

    /// Broadcast topic on which order status changes are announced
    #[arg(long, env = "DELIVERY_STATUS_QUEUE", default_value = keys::DELIVERY_STATUS_QUEUE, value_parser = NonEmptyStringValueParser::new(), value_name = "NAME",
        help_heading = "Message bus")]
    pub delivery_status_queue: String,

    /// Interval between events of a GET /events stream, milliseconds, 10 to 10000; changes within it are batched
    #[arg(long, env = "EVENTS_INTERVAL_MS", default_value = "100", value_parser = events_interval_ms, value_name = "MS",
        help_heading = "Event stream")]
    pub events_interval_ms: u64,

    /// Heartbeat interval of an idle GET /events stream, seconds
    #[arg(long, env = "EVENTS_HEARTBEAT_SEC", default_value = "10", value_parser = positive, value_name = "SEC",
        help_heading = "Event stream")]
    pub events_heartbeat_sec: f64,

    /// Maximum concurrent clients of GET /events; others get 503. Each uses a file descriptor
    #[arg(long, env = "EVENTS_VIEWERS_MAX", default_value = "4000", value_parser = at_least_one, value_name = "N",
        help_heading = "Event stream")]
    pub events_viewers_max: usize,

    /// Time without a report after which a drone, or the whole fleet, counts as silent, seconds
    #[arg(long, env = "DRONE_SILENT_SEC", default_value = "12", value_parser = positive, value_name = "SEC",
        help_heading = "Fleet")]
    pub drone_silent_sec: f64,

    /// Window for the durations in GET /stats, seconds
    #[arg(long, env = "STATS_WINDOW_SEC", default_value = "900", value_parser = positive, value_name = "SEC",
        help_heading = "Dashboard")]
    pub stats_window_sec: f64,

    /// Cruising speed of a medium drone, km/h; must match drone-sim. GET /stats uses it for the best possible delivery
    /// time, and reports for whether a drone gets home before a zone applies
    #[arg(long, env = "SPEED_BASE_KMH", default_value = "120", value_parser = positive, value_name = "KMH",
        help_heading = "Fleet")]
    pub speed_base_kmh: f64,

    /// Simulated flight seconds per real second; must match drone-sim. Used by GET /stats, and scales the built-in
    /// order objectives
    /// [default: 28, or 1 on real data]
    #[arg(long, env = "TIME_SCALE", value_parser = positive, value_name = "FACTOR",
        help_heading = "Fleet")]
    pub time_scale: Option<f64>,

    /// Only the single process knows that it runs no simulator.
    #[arg(skip)]
    pub simulator: Simulator,

    /// File with the objectives that GET /slo returns and the dashboard shows, as for `dronedispatch slo`
    #[arg(long, env = "SLO_FILE", value_name = "FILE")]
    pub slo_file: Option<PathBuf>,

    /// Distance from its goal within which a drone counts as arrived and may confirm, km; must match the dispatcher
    #[arg(long, env = "ARRIVE_EPS_KM", default_value = "0.02", value_parser = positive, value_name = "KM",
        help_heading = "Fleet")]
    pub arrive_eps_km: f64,

    /// Default number of slots per charger; must match the dispatcher; 0 = no limit
    #[arg(long, env = "CHARGER_SLOTS", default_value_t = DEFAULT_CHARGER_SLOTS, value_parser = clap::value_parser!(u32).range(..=i64::from(MAX_CHARGER_SLOTS)), value_name = "N",
        help_heading = "Fleet")]
    pub charger_slots: u32,

    /// Battery consumption, percent per km; must match the dispatcher. Used to reject a recall to a charger out of
    /// range
    #[arg(long, env = "BATTERY_PER_KM", default_value = "2", value_parser = non_negative, value_name = "PCT",
        help_heading = "Fleet")]
    pub battery_per_km: f64,

    /// Battery reserve required after a mission, percent; must match the dispatcher. Used to check recalls
    #[arg(long, env = "SAFETY_MARGIN_PCT", default_value = "5", value_parser = percent, value_name = "PCT",
        help_heading = "Fleet")]
    pub safety_margin_pct: f64,

    /// URL of lb (http://host:port), for its statistics in GET /cluster; empty omits them
    #[arg(long, env = "LB_STATUS_URL", value_name = "URL", help_heading = "Dashboard")]
    pub lb_status_url: Option<String>,

    /// URL of RabbitMQ's management API (http://host:15672), for its queues in GET /cluster; empty omits them
    #[arg(long, env = "RABBIT_MANAGEMENT_URL", value_name = "URL", hide_env_values = true, help_heading = "Dashboard")]
    pub rabbit_management_url: Option<String>,

    /// URL of the demo's fault injection API (`CHAOS=1 dronedispatch`); empty disables fault injection
    #[arg(long, env = "CHAOS_URL", hide_env_values = true, value_name = "URL", help_heading = "Dashboard")]
    pub chaos_url: Option<String>,

    /// Raster tiles for the dashboard's map, such as `https://HOST/{z}/{x}/{y}.png`; empty shows only the built-in map.
    /// Tiles are Web Mercator, 256 pixels wide. Browsers load them directly, which the provider must permit
    #[arg(long, env = "TILE_URL", value_name = "URL", help_heading = "Dashboard")]
    pub tile_url: Option<String>,

    /// Attribution shown on the map, as the tile provider requires; at most 200 bytes
    #[arg(long, env = "TILE_ATTRIBUTION", value_name = "TEXT", help_heading = "Dashboard")]
    pub tile_attribution: Option<String>,

    /// Where ended orders go.
    #[command(flatten)]
    pub history: HistoryArgs,

    /// Where traces go.
    #[command(flatten)]
    pub traces: TraceArgs,

    /// Who is let in.
    #[command(flatten)]
    pub door: DoorArgs,

    /// Settings every program has.
    #[command(flatten)]
    pub common: CommonArgs,
}

#[derive(Debug, thiserror::Error)]
#[error("a whole number from {least} to {most} is expected")]
struct OutOfRange {
    least: u64,
    most: u64,
}

fn grid_side(text: &str) -> Result<u32, OutOfRange> {
    match text.trim().parse() {
        Ok(side) if (1..=MAX_GRID_SIDE).contains(&side) => Ok(side),
        _ => Err(OutOfRange { least: 1, most: MAX_GRID_SIDE.into() }),
    }
}

fn events_interval_ms(text: &str) -> Result<u64, OutOfRange> {
    let (least, most) = EVENTS_INTERVAL_MS.into_inner();
    match text.trim().parse() {
        Ok(ms) if (least..=most).contains(&ms) => Ok(ms),
        _ => Err(OutOfRange { least, most }),
    }
}

/// Empty, or a plain URL of another server.
fn check_optional_url(setting: &str, url: &str) -> Result<(), SettingError> {
    let url = url.trim();
    let is_plain = |uri: http::Uri| {
        matches!(uri.scheme_str(), Some("http" | "https")) && uri.host().is_some_and(|host| !host.is_empty())
    };
    if url.is_empty() || url.parse().is_ok_and(is_plain) {
        return Ok(());
    }
    // The URL may contain a password, so the error does not repeat it.
    Err(SettingError::new(setting, "an invalid URL", "http://host:port, or nothing"))
}

impl Config {
    pub(crate) const fn energy(&self) -> EnergyModel {
        EnergyModel { battery_per_km: self.battery_per_km, safety_margin_pct: self.safety_margin_pct }
    }

    /// The grid and the no-fly zones that the settings describe.
    ///
    /// # Errors
    /// When they do not fit together.
    pub fn zones(&self) -> Result<ZonesConfig, SettingError> {
        let grid = ZonesConfig::rome(self.grid_rows, self.grid_cols);
        let zones = grid.and_then(|grid| grid.with_no_fly(self.no_fly.no_fly_zones.set_by(SetBy::Setting)));
        zones.map_err(|error| match error {
            ZonesError::NoFly(error) => SettingError::new(
                "NO_FLY_ZONES (--no-fly-zones)",
                error,
                "corners \"lat,lon\" of zones in the served area",
            ),
            error => SettingError::new(
                "GRID_ROWS (--grid-rows) or GRID_COLS (--grid-cols)",
                error.to_string(),
                "1 to 32 rows and columns",
            ),
        })
    }

    /// The speed of a medium drone, km per second of the clock.
    pub(crate) fn km_per_sec(&self, kind: FleetKind) -> f64 {
        self.speed_base_kmh * kind.time_scale(self.time_scale) / 3_600.0
    }

    /// The service level objectives in force.
    pub(crate) fn slo(&self) -> Result<PerKind<Arc<Spec>>, SettingError> {
        let load = |kind: FleetKind| Spec::load(self.slo_file.as_deref(), kind.time_scale(self.time_scale));
        PerKind::try_new(|kind| load(kind).map(Arc::new)).map_err(|error| {
            let file = self.slo_file.clone().unwrap_or_default();
            let takes = "a file such as `dronedispatch slo --print-slo` prints";
            SettingError::refused("SLO_FILE (--slo-file)", &file.to_string_lossy(), &error, takes)
        })
    }

    /// The tile server of the dashboard's map.
    pub(crate) fn tiles(&self) -> Result<Option<Tiles>, SettingError> {
        let url = self.tile_url.as_deref().unwrap_or_default();
        Tiles::parse(url).map_err(|expected| SettingError::new("TILE_URL (--tile-url)", format!("{url:?}"), expected))
    }
}

impl Program for Config {
    const NAME: &'static str = "gateway";

    fn common(&self) -> &CommonArgs {
        &self.common
    }

    fn door(&self) -> Option<&DoorArgs> {
        Some(&self.door)
    }

    fn listen(&self) -> Option<SocketAddr> {
        Some(self.listen)
    }

    fn validate(&self) -> Result<(), SettingError> {
        self.traces.validate()?;
        for (setting, url) in [
            ("LB_STATUS_URL (--lb-status-url)", &self.lb_status_url),
            ("RABBIT_MANAGEMENT_URL (--rabbit-management-url)", &self.rabbit_management_url),
            ("CHAOS_URL (--chaos-url)", &self.chaos_url),
        ] {
            check_optional_url(setting, url.as_deref().unwrap_or_default())?;
        }
        self.slo()?;
        self.tiles()?;
        Archive::new(&self.history, system_clock())?;
        self.zones()?;
        let attribution = self.tile_attribution.as_deref().unwrap_or_default();
        if attribution.len() > ATTRIBUTION_MAX {
            return Err(SettingError::new(
                "TILE_ATTRIBUTION (--tile-attribution)",
                format!("{} bytes", attribution.len()),
                format!("at most {ATTRIBUTION_MAX} bytes"),
            ));
        }
        kv_client::check_url(&self.kv_url)
            .map_err(|error| SettingError::refused("KV_URL (--kv-url)", &self.kv_url, &error, "http://host:port"))
    }
}

#[cfg(test)]
mod tests {
    use service::settings::try_parse_from;

    use super::*;

    #[test]
    fn defaults_and_bad_values() {
        let config: Config = try_parse_from(["gateway"]).unwrap();
        assert_eq!((config.grid_rows, config.grid_cols, config.listen.port()), (2, 2, 8000));
        config.validate().unwrap();
        let error = try_parse_from::<Config>(["gateway", "--grid-rows", "0"]).unwrap_err().to_string();
        assert!(error.contains("GRID_ROWS") && error.contains("1 to 32"), "{error}");
        assert!(config.no_fly.no_fly_zones.is_empty());
        let parsed = |zones: &str| try_parse_from::<Config>(["gateway", "--no-fly-zones", zones]);
        let config_with = parsed("41.88,12.47 41.88,12.49 41.90,12.48").unwrap();
        config_with.validate().unwrap();
        assert_eq!(config_with.zones().unwrap().no_fly.zones()[0].vertices.len(), 3);
        let error = parsed("41.88,12.47 41.88").unwrap_err().to_string();
        assert!(error.contains("NO_FLY_ZONES") && error.contains("no_fly[0].vertices[1] is \"41.88\""), "{error}");
        let over_chargers = parsed("41.8,12.4 41.8,12.6 41.95,12.6").unwrap();
        over_chargers.validate().unwrap();
        assert_eq!(over_chargers.zones().unwrap().closed_charge_points().count(), 1);
        // Longitude first, as in GeoJSON.
        let geojson = parsed("12.47,41.88 12.49,41.88 12.48,41.90").unwrap().validate().unwrap_err();
        let error = geojson.to_string();
        assert!(error.contains("NO_FLY_ZONES") && error.contains("latitude first"), "{error}");
        let events = (config.events_interval_ms, config.events_viewers_max);
        assert_eq!(events, (100, 4_000));
        assert_eq!(
            (config.events_heartbeat_sec.to_string(), config.stats_window_sec.to_string()),
            ("10".to_owned(), "900".to_owned())
        );
        assert_eq!((config.speed_base_kmh, config.time_scale), (120.0, None));
        for (flag, value, variable) in [
            ("--events-interval-ms", "9", "EVENTS_INTERVAL_MS"),
            ("--events-heartbeat-sec", "0", "EVENTS_HEARTBEAT_SEC"),
            ("--drone-silent-sec", "0", "DRONE_SILENT_SEC"),
            ("--events-viewers-max", "0", "EVENTS_VIEWERS_MAX"),
            ("--stats-window-sec", "-1", "STATS_WINDOW_SEC"),
            ("--speed-base-kmh", "0", "SPEED_BASE_KMH"),
            ("--time-scale", "-28", "TIME_SCALE"),
            ("--battery-per-km", "-1", "BATTERY_PER_KM"),
            ("--safety-margin-pct", "101", "SAFETY_MARGIN_PCT"),
        ] {
            let flag = format!("{flag}={value}");
            let error = try_parse_from::<Config>(["gateway", &flag]).unwrap_err().to_string();
            assert!(error.contains(variable), "{error}");
        }
        for (flag, variable) in [
            ("--lb-status-url", "LB_STATUS_URL"),
            ("--rabbit-management-url", "RABBIT_MANAGEMENT_URL"),
            ("--chaos-url", "CHAOS_URL"),
        ] {
            let with = |url: &str| try_parse_from::<Config>(["gateway", flag, url]).unwrap().validate();
            assert!(with("").is_ok() && with("http://user:secret@host:1").is_ok(), "{flag}");
            let error = with("user:secret@host").unwrap_err().to_string();
            assert!(error.contains(variable) && !error.contains("secret"), "{error}");
        }
        for (flag, value, variable) in [
            ("--tile-url", "https://tiles.example/{z}/{x}.png".to_owned(), "TILE_URL"),
            ("--tile-attribution", "a".repeat(201), "TILE_ATTRIBUTION"),
        ] {
            let config: Config = try_parse_from(["gateway", flag, &value]).unwrap();
            let error = config.validate().unwrap_err().to_string();
            assert!(error.contains(variable), "{error}");
        }
        assert!(config.tiles().unwrap().is_none());
        let config: Config = try_parse_from(["gateway", "--kv-url", "ftp://x"]).unwrap();
        assert!(config.validate().unwrap_err().to_string().contains("KV_URL"));
    }
}

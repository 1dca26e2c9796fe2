//! The dispatcher's settings, each an environment variable and a flag with its unit and default.

use std::net::SocketAddr;

use clap::Parser;
use clap::builder::NonEmptyStringValueParser;
use domain::chargers::{DEFAULT_CHARGER_SLOTS, MAX_CHARGER_SLOTS};
use domain::drone::FEAS_MISS_SET_MAX;
use domain::energy::EnergyModel;
use domain::fleet_kind::{FleetKind, Simulator};
use domain::keys;
use service::origin_check::DoorArgs;
use service::program::Program;
use service::settings::{CommonArgs, SettingError, at_least_one, non_negative, percent, positive, switch};
use service::traces::TraceArgs;

use crate::limits::MIRROR_DRONES_MAX;
use crate::policy::Policy;
use crate::rules::{Autoscale, Pace, Rules};

/// Minimum of `DRONE_LOST_SEC`, in fleet ticks. A flying drone reports once per tick.
const LOST_TICKS_MIN: f64 = 3.0;

/// Assigns drones to deliveries, tracks their progress, and manages charging and fleet size.
#[derive(Debug, Clone, Parser)]
#[command(name = "dispatcher", version)]
pub struct Config {
    /// Address to listen on for /health, /ready and /metrics
    #[arg(long, env = "LISTEN", default_value = "0.0.0.0:8100", value_name = "ADDRESS:PORT")]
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

    /// Queue on which gateways announce orders
    #[arg(long, env = "DELIVERY_REQ_QUEUE", default_value = keys::DELIVERY_REQ_QUEUE, value_parser = NonEmptyStringValueParser::new(), value_name = "NAME",
        help_heading = "Message bus")]
    pub delivery_req_queue: String,

    /// Queue on which the fleet reports its movements
    #[arg(long, env = "DRONE_UPDATES_QUEUE", default_value = keys::DRONE_UPDATES_QUEUE, value_parser = NonEmptyStringValueParser::new(), value_name = "NAME",
        help_heading = "Message bus")]
    pub drone_updates_queue: String,

    /// Broadcast topic for order status changes, read by the gateways
    #[arg(long, env = "DELIVERY_STATUS_QUEUE", default_value = keys::DELIVERY_STATUS_QUEUE, value_parser = NonEmptyStringValueParser::new(), value_name = "NAME",
        help_heading = "Message bus")]
    pub delivery_status_queue: String,

    /// How drones are chosen for orders
    #[arg(long, env = "POLICY", default_value = "optimal", value_enum)]
    pub policy: Policy,

    /// 1 spreads idle drones over the city (POLICY=optimal), which shortens deliveries but adds empty flights
    #[arg(long, env = "REPOSITION", default_value = "0", value_parser = switch, action = clap::ArgAction::Set,
        help_heading = "Assignment")]
    pub reposition: bool,

    /// Milliseconds between assignment rounds, 10 to 60000; an event starts a round immediately
    #[arg(long, env = "ASSIGNER_TICK_MS", default_value = "200", value_parser = clap::value_parser!(u64).range(10..=60_000),
        help_heading = "Assignment")]
    pub assigner_tick_ms: u64,

    /// Open orders read per sweep (oldest first), and considered per round in each weight class, 1 to 1000
    #[arg(long, env = "PENDING_SCAN_LIMIT", default_value = "500", value_parser = at_least_one,
        help_heading = "Assignment")]
    pub pending_scan_limit: usize,

    /// Maximum assignments per round
    #[arg(long, env = "MAX_ASSIGN_PER_ROUND", default_value = "1000", value_parser = at_least_one,
        help_heading = "Assignment")]
    pub max_assign_per_round: usize,

    /// 0 assigns without locking order and drone. That is as safe and saves four writes, but several dispatchers
    /// collide more often
    #[arg(long, env = "ASSIGN_LOCKS", default_value = "1", value_parser = switch, action = clap::ArgAction::Set,
        help_heading = "Assignment")]
    pub assign_locks: bool,

    /// 0 gives an order a drone only on request; charging and missions go on. Must be the same for all dispatchers. See
    /// docs/fleet/your-own-policy.md
    #[arg(long, env = "AUTO_ASSIGN", default_value = "1", value_parser = switch, action = clap::ArgAction::Set, value_name = "1|0",
        help_heading = "Assignment")]
    pub auto_assign: bool,

    /// Battery consumption, percent per km
    #[arg(long, env = "BATTERY_PER_KM", default_value = "2", value_parser = non_negative, help_heading = "Batteries")]
    pub battery_per_km: f64,

    /// Battery reserve required after a mission, percent
    #[arg(long, env = "SAFETY_MARGIN_PCT", default_value = "5", value_parser = percent, help_heading = "Batteries")]
    pub safety_margin_pct: f64,

    /// Maximum reassignments of an order to a better drone before pick-up (POLICY=optimal), 0 to 10; 0 disables swaps
    #[arg(long, env = "SWAPS_MAX", default_value = "3", value_parser = clap::value_parser!(u32).range(0..=10), value_name = "N",
        help_heading = "Assignment")]
    pub swaps_max: u32,

    /// Total flight time that a swap must save, minutes
    #[arg(long, env = "SWAP_GAIN_MIN", default_value = "0.5", value_parser = non_negative, value_name = "MIN",
        help_heading = "Assignment")]
    pub swap_gain_min: f64,

    /// Tolerance within which drones count as equally close to the pick-up, km
    #[arg(long, env = "NEAR_EPS_KM", default_value = "0.2", value_parser = positive, help_heading = "Assignment")]
    pub near_eps_km: f64,

    /// Maximum distance to a pick-up, km
    #[arg(long, env = "MAX_PICKUP_KM", default_value = "20", value_parser = non_negative, help_heading = "Assignment")]
    pub max_pickup_km: f64,

    /// Seconds of waiting after which MAX_PICKUP_KM no longer applies to an order, so that it cannot starve
    #[arg(long, env = "PICKUP_GRACE_SEC", default_value = "30", value_parser = non_negative,
        help_heading = "Assignment")]
    pub pickup_grace_sec: f64,

    /// Distance within which a drone counts as arrived, km
    #[arg(long, env = "ARRIVE_EPS_KM", default_value = "0.02", value_parser = positive, help_heading = "Flight")]
    pub arrive_eps_km: f64,

    /// Battery level at or below which a drone gets no orders and is sent to charge, percent
    #[arg(long, env = "CRITICAL_BATTERY", default_value = "30", value_parser = percent, help_heading = "Batteries")]
    pub critical_battery: f64,

    /// Charging slots at each zone's charge point; must match drone-sim; 0 = no limit
    #[arg(long, env = "CHARGER_SLOTS", default_value_t = DEFAULT_CHARGER_SLOTS, value_parser = clap::value_parser!(u32).range(..=i64::from(MAX_CHARGER_SLOTS)), value_name = "N",
        help_heading = "Batteries")]
    pub charger_slots: u32,

    /// Battery level at which a charging drone is ready again, percent; must be above CRITICAL_BATTERY
    #[arg(long, env = "FULL_AFTER", default_value = "95", value_parser = percent, help_heading = "Batteries")]
    pub full_after: f64,

    /// Battery level below which an idle drone charges until an order needs it (POLICY=optimal), percent; capped at
    /// FULL_AFTER; 0 disables top-ups
    #[arg(long, env = "TOP_UP_BELOW", default_value = "80", value_parser = percent, value_name = "PCT",
        help_heading = "Batteries")]
    pub top_up_below: f64,

    /// An idle drone with too little battery for this many different orders is sent to charge, 1 to 64. POLICY=optimal
    /// checks the 64 oldest orders of the drone's class; above 256 drones, only those for which it finds no drone
    #[arg(long, env = "EARLY_CHARGE_THRESHOLD", default_value = "5", value_parser = clap::value_parser!(u32).range(1..=64),
        help_heading = "Batteries")]
    pub early_charge_threshold: u32,

    /// Seconds without a report, while other drones report, after which a drone is lost; at least 3 times
    /// DRONE_TICK_SEC. Its order is requeued, or fails if the parcel is on board
    #[arg(long, env = "DRONE_LOST_SEC", default_value = "30", value_parser = positive, value_name = "SEC",
        help_heading = "Flight")]
    pub drone_lost_sec: f64,

    /// Cruising speed of a medium drone, km/h; must match drone-sim. POLICY=optimal uses it to estimate when drones
    /// will be free
    #[arg(long, env = "SPEED_BASE_KMH", default_value = "120", value_parser = positive, value_name = "KMH",
        help_heading = "Flight")]
    pub speed_base_kmh: f64,

    /// Simulated flight seconds per real second; must match drone-sim. Used for the estimates of POLICY=optimal
    /// [default: 28, or 1 on real data]
    #[arg(long, env = "TIME_SCALE", value_parser = positive, value_name = "FACTOR",
        help_heading = "Flight")]
    pub time_scale: Option<f64>,

    /// Only the single process knows that it runs no simulator.
    #[arg(skip)]
    pub simulator: Simulator,

    /// Battery gained per tick at a charge point, percent; must match drone-sim. Used for the estimates of
    /// POLICY=optimal
    #[arg(long, env = "CHARGE_PER_TICK", default_value = "5", value_parser = percent, value_name = "PCT",
        help_heading = "Batteries")]
    pub charge_per_tick: f64,

    /// Tick interval of drone-sim, seconds; used with CHARGE_PER_TICK
    #[arg(long, env = "DRONE_TICK_SEC", default_value = "0.05", value_parser = positive, value_name = "SEC",
        help_heading = "Flight")]
    pub drone_tick_sec: f64,

    /// Maximum size of the active fleet in a demo; real data have no limit
    #[arg(long, env = "DRONE_POOL_MAX", default_value = "20", value_parser = at_least_one)]
    pub drone_pool_max: usize,

    /// Minimum size of the active fleet; capped at DRONE_POOL_MAX
    #[arg(long, env = "BASE_ACTIVE", default_value_t = 4, help_heading = "Autoscaling")]
    pub base_active: usize,

    /// Target number of active drones per waiting order
    #[arg(long, env = "SCALE_RATIO", default_value = "0.8", value_parser = non_negative, help_heading = "Autoscaling")]
    pub scale_ratio: f64,

    /// 1 disables autoscaling of the fleet
    #[arg(long, env = "AUTOSCALE_DISABLED", default_value = "0", value_parser = switch, action = clap::ArgAction::Set,
        help_heading = "Autoscaling")]
    pub autoscale_disabled: bool,

    /// 1 logs every decision about charging, such as `[charge][REASON] drone-7 batt=28.0 crit=30.0`
    #[arg(long, env = "DEBUG_CHARGE", default_value = "1", value_parser = switch, action = clap::ArgAction::Set,
        help_heading = "Batteries")]
    pub debug_charge: bool,

    /// Where traces go.
    #[command(flatten)]
    pub traces: TraceArgs,

    /// Who is let in.
    #[command(flatten)]
    pub door: DoorArgs,

    /// Settings that every program has
    #[command(flatten)]
    pub common: CommonArgs,
}

impl Config {
    /// The rules of dispatching in a demo, without addresses and names.
    #[must_use]
    pub fn rules(&self) -> Rules {
        self.rules_for(FleetKind::Demo)
    }

    /// The rules for data of this kind.
    #[must_use]
    pub fn rules_for(&self, kind: FleetKind) -> Rules {
        // The same variable sizes the simulator, and every start of the demo sets it.
        let pool_max = match kind {
            FleetKind::Demo => self.drone_pool_max,
            FleetKind::Real => MIRROR_DRONES_MAX,
        };
        Rules {
            trusts_drones: !self.door.security.is_on(),
            energy: EnergyModel { battery_per_km: self.battery_per_km, safety_margin_pct: self.safety_margin_pct },
            pace: Pace {
                time_scale: kind.time_scale(self.time_scale),
                speed_base_kmh: self.speed_base_kmh,
                charge_pct_per_sec: self.charge_per_tick / self.drone_tick_sec,
            },
            pools_classes: self.policy.pools_classes(),
            swaps_max: if self.policy.swaps() { self.swaps_max } else { 0 },
            swap_gain_min: self.swap_gain_min,
            near_eps_km: self.near_eps_km,
            max_pickup_km: self.max_pickup_km,
            pickup_grace_sec: self.pickup_grace_sec,
            arrive_eps_km: self.arrive_eps_km,
            critical_battery_pct: self.critical_battery,
            charger_slots: self.charger_slots as usize,
            full_after_pct: self.full_after,
            top_up_below_pct: if self.policy.tops_up() { self.top_up_below.min(self.full_after) } else { 0.0 },
            early_charge_threshold: self.early_charge_threshold,
            drone_lost_sec: self.drone_lost_sec,
            pending_scan_limit: self.pending_scan_limit,
            max_assign_per_round: self.max_assign_per_round,
            autoscale: (!self.autoscale_disabled).then_some(Autoscale {
                base_active: self.base_active,
                pool_max,
                scale_ratio: self.scale_ratio,
            }),
            debug_charge: self.debug_charge,
        }
    }
}

impl Program for Config {
    const NAME: &'static str = "dispatcher";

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
        if self.reposition && self.policy != Policy::Optimal {
            return Err(SettingError::new("REPOSITION (--reposition)", 1, "0 unless POLICY is optimal"));
        }
        if self.full_after <= self.critical_battery {
            let takes = format!("more than CRITICAL_BATTERY ({})", self.critical_battery);
            return Err(SettingError::new("FULL_AFTER (--full-after)", self.full_after, takes));
        }
        let least_sec = LOST_TICKS_MIN * self.drone_tick_sec;
        if self.drone_lost_sec < least_sec {
            let takes = format!("at least {least_sec}, {LOST_TICKS_MIN} times DRONE_TICK_SEC");
            return Err(SettingError::new("DRONE_LOST_SEC (--drone-lost-sec)", self.drone_lost_sec, takes));
        }
        if self.pending_scan_limit > kv_api::MAX_SCAN_LIMIT {
            let takes = format!("1 to {}, what the KV returns at once", kv_api::MAX_SCAN_LIMIT);
            return Err(SettingError::new("PENDING_SCAN_LIMIT (--pending-scan-limit)", self.pending_scan_limit, takes));
        }
        // A drone's set of missed orders must be able to reach the threshold.
        debug_assert!(self.early_charge_threshold as usize <= FEAS_MISS_SET_MAX);
        kv_client::check_url(&self.kv_url)
            .map_err(|error| SettingError::refused("KV_URL (--kv-url)", &self.kv_url, &error, "http://host:port"))
    }
}

#[cfg(test)]
mod tests {
    use service::program::Program;
    use service::settings::try_parse_from;

    use super::{Config, Policy};

    #[test]
    fn defaults_are_the_documented_ones() {
        let config: Config = try_parse_from(["dispatcher"]).unwrap();
        config.validate().unwrap();
        assert_eq!((config.assigner_tick_ms, config.pending_scan_limit, config.max_assign_per_round), (200, 500, 1000));
        assert_eq!((config.drone_pool_max, config.base_active, config.early_charge_threshold), (20, 4, 5));
        assert!(!config.autoscale_disabled && config.debug_charge);
        assert_eq!(config.policy, Policy::Optimal);
        let rules = config.rules();
        assert!(rules.pools_classes && rules.charger_slots == 0 && rules.swaps_max == 3);
        let numbers = [
            (rules.pace.speed_base_kmh, 120.0),
            (rules.pace.time_scale, 28.0),
            (rules.pace.charge_pct_per_sec, 100.0),
            (rules.energy.battery_per_km, 2.0),
            (rules.energy.safety_margin_pct, 5.0),
            (rules.near_eps_km, 0.2),
            (rules.max_pickup_km, 20.0),
            (rules.arrive_eps_km, 0.02),
            (rules.critical_battery_pct, 30.0),
            (rules.full_after_pct, 95.0),
            (rules.drone_lost_sec, 30.0),
            (rules.top_up_below_pct, 80.0),
            (rules.swap_gain_min, 0.5),
            (rules.autoscale.unwrap().scale_ratio, 0.8),
        ];
        assert!(numbers.iter().all(|(got, wanted)| (got - wanted).abs() < 1e-12), "{numbers:?}");
    }

    #[test]
    fn nothing_is_swapped_under_greedy_or_when_it_is_turned_off() {
        let swaps_max = |args: &[&str]| {
            let args = ["dispatcher"].iter().chain(args);
            try_parse_from::<Config>(args).unwrap().rules().swaps_max
        };
        assert_eq!(swaps_max(&["--policy", "greedy"]), 0);
        assert_eq!((swaps_max(&["--swaps-max", "0"]), swaps_max(&["--swaps-max", "10"])), (0, 10));
        let error = try_parse_from::<Config>(["dispatcher", "--swaps-max", "11"]).unwrap_err().to_string();
        assert!(error.contains("SWAPS_MAX") && error.contains("11"), "{error}");
        let error = try_parse_from::<Config>(["dispatcher", "--swap-gain-min=-1"]).unwrap_err().to_string();
        assert!(error.contains("SWAP_GAIN_MIN"), "{error}");
    }

    #[test]
    fn top_ups_are_off_under_greedy_and_capped_at_full_after() {
        let top_up = |args: &[&str]| {
            let args = ["dispatcher"].iter().chain(args);
            try_parse_from::<Config>(args).unwrap().rules().top_up_below_pct
        };
        assert!(top_up(&["--policy", "greedy"]).abs() < 1e-9);
        assert!(top_up(&["--top-up-below", "0"]).abs() < 1e-9);
        assert!((top_up(&["--full-after", "60"]) - 60.0).abs() < 1e-9);
    }

    #[test]
    fn repositioning_is_off_by_default_and_needs_the_optimal_policy() {
        let parse = |args: &[&str]| try_parse_from::<Config>(["dispatcher"].iter().chain(args));
        assert!(!parse(&[]).unwrap().reposition);
        parse(&["--reposition", "1"]).unwrap().validate().unwrap();
        let greedy = parse(&["--reposition", "1", "--policy", "greedy"]).unwrap();
        assert!(greedy.validate().unwrap_err().to_string().contains("REPOSITION"));
        assert!(parse(&["--reposition", "2"]).is_err());
    }

    #[test]
    fn assignments_take_locks_by_default() {
        let parse = |args: &[&str]| try_parse_from::<Config>(["dispatcher"].iter().chain(args));
        assert!(parse(&[]).unwrap().assign_locks);
        assert!(!parse(&["--assign-locks", "0"]).unwrap().assign_locks);
        assert!(parse(&["--assign-locks", "2"]).is_err());
    }

    #[test]
    fn contradictions_are_named() {
        let config: Config = try_parse_from(["dispatcher", "--full-after", "30"]).unwrap();
        let error = config.validate().unwrap_err().to_string();
        assert!(error.contains("FULL_AFTER") && error.contains("more than CRITICAL_BATTERY (30)"), "{error}");
        let config: Config =
            try_parse_from(["dispatcher", "--drone-lost-sec", "1", "--drone-tick-sec", "0.375"]).unwrap();
        let error = config.validate().unwrap_err().to_string();
        assert!(error.contains("DRONE_LOST_SEC") && error.contains("at least 1.125"), "{error}");
        let error = try_parse_from::<Config>(["dispatcher", "--charger-slots", "10001"]).unwrap_err().to_string();
        assert!(error.contains("CHARGER_SLOTS"), "{error}");
        let error = try_parse_from::<Config>(["dispatcher", "--near-eps-km", "0"]).unwrap_err().to_string();
        assert!(error.contains("NEAR_EPS_KM") && error.contains("above 0"), "{error}");
    }

    #[test]
    fn assignment_is_automatic_unless_turned_off() {
        let parse = |flags: &[&str]| service::settings::try_parse_from::<Config>([&["dispatcher"], flags].concat());
        assert!(parse(&[]).unwrap().auto_assign);
        assert!(!parse(&["--auto-assign=0"]).unwrap().auto_assign);
        let error = parse(&["--auto-assign=manual"]).unwrap_err().to_string();
        assert!(error.starts_with("AUTO_ASSIGN (--auto-assign): got \"manual\": 1 or 0"), "{error}");
    }
}

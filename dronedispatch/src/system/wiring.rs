//! What each service is started with: its settings, the addresses of the others, and the bus.

use std::ffi::OsString;
use std::sync::Arc;

use access::Access;
use bus::Bus;
use service::Shutdown;
use service::origin_check::DoorArgs;
use service::settings::{SettingError, is_set, try_parse_from};

use crate::chaos::switch::Switch;
use crate::cli::up::UpArgs;

/// The demo's settings where they differ from the programs' defaults, as in `compose.yml`: variable and
/// value. The environment takes precedence.
const DEMO: [(&str, &str); 7] = [
    ("DRONE_TICK_SEC", "0.375"),
    ("BATTERY_PER_KM", "2"),
    ("BASE_ACTIVE", "6"),
    ("SCALE_RATIO", "1"),
    ("LOW_RPS", "0.2"),
    ("PEAK_SEC", "7"),
    ("ACCESS_LOG", "off"),
];

/// The addresses and the bus that the services around the KV use.
pub(crate) struct Services<'a> {
    pub(crate) kv_url: &'a str,
    pub(crate) lb_url: &'a str,
    pub(super) bus: &'a Arc<dyn Bus>,
    /// Signalled when all users of the bus have ended.
    pub(super) bus_stop: &'a Shutdown,
    pub(crate) access: &'a Access,
}

/// The door settings of a service. A service with a switch listens behind a gate on another port, but
/// browsers send the gate's address.
pub(crate) fn door(args: &UpArgs, switch: Option<&Arc<Switch>>) -> DoorArgs {
    let gate = switch.and_then(|switch| switch.addr).map(Into::into);
    DoorArgs { published: gate.or_else(|| args.door.published.clone()), ..args.door.clone() }
}

/// A service's settings. In order of precedence: `fixed`, the environment, the demo's values, the service's
/// defaults.
pub(crate) fn settings<C, const N: usize>(service: &str, fixed: [(&str, OsString); N]) -> Result<C, SettingError>
where
    C: service::program::Program,
{
    let mut args = vec![OsString::from(service)];
    let command = C::command();
    for (variable, value) in DEMO {
        let arg = command.get_arguments().find(|arg| arg.get_env().is_some_and(|env| env == variable));
        if let Some(long) = arg.and_then(|arg| arg.get_long())
            && !is_set(variable)
        {
            args.push(format!("--{long}={value}").into());
        }
    }
    for (flag, value) in fixed {
        args.extend([flag.into(), value]);
    }
    // The listener is already open, so an invalid LISTEN in the environment must not fail this service.
    if command.get_arguments().any(|arg| arg.get_long() == Some("listen")) {
        args.push("--listen=127.0.0.1:0".into());
    }
    let config = try_parse_from(args).and_then(|config: C| config.validate().map(|()| config));
    // Users can set only the variables here, so the error names no flags.
    config.map_err(|error| error.without_flags())
}

/// Makes simulated drones report often enough for the dispatcher's `DRONE_LOST_SEC`. A default is shortened, and a setting is rejected.
pub(crate) fn fit_reports(drones: &mut drone_sim::Config, lost_sec: f64) -> Result<(), SettingError> {
    let max_sec = lost_sec / 3.0;
    if let Some(sec) = drones.drone_report_sec.filter(|sec| *sec > max_sec) {
        let expected = format!("at most a third of DRONE_LOST_SEC ({lost_sec})");
        return Err(SettingError::new("DRONE_REPORT_SEC", sec, expected));
    }
    drones.drone_report_sec = Some(drones.report_sec().min(max_sec));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drones_report_three_times_before_they_count_as_lost() {
        let fitted = |flag, lost_sec| {
            let mut drones = try_parse_from(["drone-sim", flag]).unwrap();
            fit_reports(&mut drones, lost_sec).map(|()| drones.drone_report_sec)
        };
        assert_eq!(fitted("--drone-report-sec=10", 30.0).unwrap(), Some(10.0));
        assert_eq!(fitted("--drone-pool-max=5000", 6.0).unwrap(), Some(2.0));
        let error = fitted("--drone-report-sec=10", 3.0).unwrap_err().to_string();
        assert!(error.contains("DRONE_LOST_SEC (3)"), "{error}");
    }
}

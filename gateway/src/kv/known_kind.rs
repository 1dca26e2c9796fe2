//! The gateway's copy of whether the data are [real](domain::fleet_kind), so that reports and orders need not read it.

use domain::fleet_kind::{Census, FleetKind, Pilot, Simulator};
use kind_store::Verdict;
use kv_client::{Kv, KvError};
use parking_lot::Mutex;

/// What the gateway last found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum View {
    Unread,
    /// Any report can make it real.
    Demo,
    /// Drones of the user's own fly beside simulated ones, so their reports change nothing.
    MixedDemo,
    /// The key does not say so yet.
    RealUnstored,
    Real,
}

pub(crate) struct KnownKind {
    kv: Kv,
    simulator: Simulator,
    view: Mutex<View>,
}

impl KnownKind {
    pub(crate) fn new(kv: Kv, simulator: Simulator) -> Self {
        Self { kv, simulator, view: Mutex::new(View::Unread) }
    }

    /// The kind as of the last read, for figures that are only shown.
    pub(crate) fn last(&self) -> FleetKind {
        match self.view() {
            View::Unread | View::Demo | View::MixedDemo => FleetKind::Demo,
            View::RealUnstored | View::Real => FleetKind::Real,
        }
    }

    /// Whether the last read found real data whose key does not say so yet.
    pub(crate) fn is_unstored(&self) -> bool {
        self.view() == View::RealUnstored
    }

    /// As [`Self::last`], but a gateway that has just started reads it first.
    pub(crate) async fn recent(&self) -> Result<FleetKind, KvError> {
        if self.view() == View::Unread { self.read().await } else { Ok(self.last()) }
    }

    /// Reads it now, and stores it if the drones make the data real.
    pub(crate) async fn read(&self) -> Result<FleetKind, KvError> {
        self.settle(None).await
    }

    /// The kind once a report of the drone `id` is stored. `before` has flown it so far. Only a drone's first report reads the KV, and
    /// any other that finds this gateway out of date.
    pub(crate) async fn after_report(&self, id: &str, before: Option<Pilot>) -> Result<FleetKind, KvError> {
        match (before, self.view()) {
            (Some(Pilot::Own), View::MixedDemo) => Ok(FleetKind::Demo),
            (Some(Pilot::Own), View::Real) => Ok(FleetKind::Real),
            _ => self.settle(Some(id)).await,
        }
    }

    /// Follows what other programs have decided. `drones` come from the change feed, which may lag, so nothing is written.
    pub(crate) async fn poll(&self, drones: Option<Census>) -> Result<(), KvError> {
        let before = self.view();
        let stored = kind_store::stored(&self.kv).await?.kind;
        let found = match drones {
            _ if stored == FleetKind::Real => View::Real,
            None => return Ok(()),
            Some(drones) if stored.with(drones, self.simulator) == FleetKind::Real => View::RealUnstored,
            Some(drones) if drones.has_own => View::MixedDemo,
            Some(_) => View::Demo,
        };
        let mut view = self.view.lock();
        // A request that has changed it meanwhile has read later.
        if *view == before {
            *view = found;
        }
        Ok(())
    }

    async fn settle(&self, reporter: Option<&str>) -> Result<FleetKind, KvError> {
        let verdict = kind_store::settle(&self.kv, self.simulator, reporter).await?;
        *self.view.lock() = match verdict {
            Verdict::Demo if reporter.is_some() => View::MixedDemo,
            Verdict::Demo => View::Demo,
            Verdict::RealUnstored => View::RealUnstored,
            Verdict::Real => View::Real,
        };
        Ok(verdict.kind())
    }

    fn view(&self) -> View {
        *self.view.lock()
    }
}

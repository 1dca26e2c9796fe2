//! Builds the state of each feature from the settings. A feature gets only the parts that it needs, and never imports [`App`].

use std::sync::Arc;
use std::time::Duration;

use access::Access;
use domain::fleet_kind::PerKind;
use kv_client::Kv;
use service::metrics::Metrics;

use crate::alerts::{AlertStore, Alerts, Observer, SloCheck};
use crate::archive::Archive;
use crate::clock::{Clock, system_clock};
use crate::config::Config;
use crate::control::Control;
use crate::dashboard::page::Pages;
use crate::dashboard::playback::Recording;
use crate::drones::DroneReader;
use crate::feed::Feed;
use crate::fleet_kind::KindSwitch;
use crate::idempotency::PreSecureEntries;
use crate::kv::known_kind::KnownKind;
use crate::kv::quorum::Quorum;
use crate::orders::deliveries_index::IndexQueue;
use crate::orders::listing::Listing;
use crate::orders::notifications::NotificationSender;
use crate::orders::weight::WeightLimit;
use crate::orders::{OrderCounters, Orders};
use crate::overview::Overview;
use crate::overview::recent_events::RecentEvents;
use crate::report::Reports;
use crate::stats::Stats;
use crate::zones::Zones;

/// The gateway's parts. `run` starts their background loops, and `routes` gives them to the handlers.
pub(crate) struct App {
    pub(crate) kv: Kv,
    pub(crate) clock: Clock,
    pub(crate) kind_switch: Arc<KindSwitch>,
    pub(crate) zones: Arc<Zones>,
    pub(crate) archive: Option<Arc<Archive>>,
    pub(crate) stats: Arc<Stats>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) orders: Arc<Orders>,
    pub(crate) drones: Arc<DroneReader>,
    pub(crate) control: Arc<Control>,
    pub(crate) reports: Arc<Reports>,
    pub(crate) alerts: Arc<Alerts>,
    pub(crate) overview: Arc<Overview>,
    pub(crate) recording: Arc<Recording>,
    pub(crate) pages: Pages,
}

impl App {
    /// Sends no request yet.
    ///
    /// # Errors
    /// When a setting cannot be used.
    pub(crate) fn new(
        config: &Config,
        access: &Access,
        kv: Kv,
        notifications: NotificationSender,
        metrics: &Metrics,
    ) -> anyhow::Result<Self> {
        let clock = system_clock();
        let attribution = config.tile_attribution.as_deref().unwrap_or_default();
        let pages = Pages::new(config.tiles()?, attribution, access.is_closed())?;
        let slo = config.slo()?;
        let kind = Arc::new(KnownKind::new(kv.clone(), config.simulator));
        let zones = Arc::new(Zones::new(kv.clone(), config.zones()?, config.battery_per_km, clock.clone()));
        let archive = Archive::new(&config.history, clock.clone())?.map(Arc::new);
        let stats = Arc::new(Stats::new(kv.clone(), clock.clone()));
        let observer = Arc::new(Observer::new(config.drone_silent_sec, zones.clone(), clock.clone()));
        let listing = Arc::new(Listing::new(kv.clone(), archive.clone()));
        let drones = Arc::new(DroneReader::new(kv.clone(), zones.clone(), observer.clone(), listing.clone()));
        let window = Duration::from_secs_f64(config.stats_window_sec);
        let feed = Arc::new(Feed::new(config.events_viewers_max, window, metrics));
        let orders = Arc::new(Orders {
            kv: kv.clone(),
            clock: clock.clone(),
            zones: zones.clone(),
            kind: kind.clone(),
            listing,
            stats: stats.clone(),
            quorum: Quorum::new(),
            pre_secure_entries: PreSecureEntries::new(clock()),
            weight_limit: WeightLimit(config.max_weight_kg),
            notifications,
            index: IndexQueue::default(),
            counters: OrderCounters::new(metrics),
        });
        let mirror = feed.clone();
        let reports = Arc::new(Reports::new(config, kv.clone(), kind.clone(), zones.clone(), clock.clone(), metrics));
        Ok(Self {
            kind_switch: Arc::new(KindSwitch {
                kv: kv.clone(),
                clock: clock.clone(),
                kind: kind.clone(),
                observer: observer.clone(),
                reports: reports.clone(),
            }),
            control: Arc::new(Control {
                kv: kv.clone(),
                clock: clock.clone(),
                zones: zones.clone(),
                energy: config.energy(),
                orders: orders.clone(),
                drones: drones.clone(),
            }),
            alerts: Arc::new(Alerts {
                kv: kv.clone(),
                clock: clock.clone(),
                zones: zones.clone(),
                observer,
                deadlines: Arc::default(),
                store: Arc::new(AlertStore::new(kv.clone(), zones.clone())),
                slo_check: SloCheck::new(slo.clone(), kind.clone(), move || mirror.orders()),
            }),
            overview: Arc::new(Overview {
                clock: clock.clone(),
                stats: stats.clone(),
                drones: drones.clone(),
                feed: feed.clone(),
                recent: RecentEvents::new(metrics),
                kind,
                slo,
                km_per_sec: PerKind::new(|kind| config.km_per_sec(kind)),
            }),
            reports,
            recording: Arc::default(),
            kv,
            clock,
            zones,
            archive,
            stats,
            feed,
            orders,
            drones,
            pages,
        })
    }
}

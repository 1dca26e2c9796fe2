//! What the dashboard's banner would show.

use domain::alert::{AlertList, Severity};
use slo::Spec;
use slo::spec::{Objective, Of};

use crate::alerts::summary::lines;
use crate::gateway::{Gateway, status_of};

const NO_GATEWAY: &str = "No gateway responds.";
/// Alerts of each kind that are read: enough to mark a screen full of drones.
const ALERTS_READ: usize = 100;

/// The gateway's alerts and objectives at one moment.
#[derive(Debug, Clone, Default)]
pub(super) struct Trouble {
    pub(super) alerts: Option<AlertList>,
    objectives: Option<Spec>,
    is_gateway_down: bool,
}

impl Trouble {
    /// Also returns the error of the request for alerts.
    pub(super) async fn collect(lb: &Gateway) -> (Self, Option<anyhow::Error>) {
        let path = format!("/alerts?limit={ALERTS_READ}");
        let (alerts, objectives) = tokio::join!(lb.get::<AlertList>(&path), lb.objectives());
        let (alerts, error) = alerts.map_or_else(|error| (None, Some(error)), |alerts| (Some(alerts), None));
        let status = error.as_ref().map(status_of);
        let trouble = Self {
            alerts,
            objectives: objectives.ok(),
            // A gateway serves its alerts even without the KV, so a server error is lb's.
            is_gateway_down: status.is_some_and(|status| status.is_none_or(|status| status.is_server_error())),
        };
        (trouble, error)
    }

    /// The banner's lines, the gravest first.
    pub(super) fn lines(&self) -> Vec<String> {
        if self.is_gateway_down {
            return vec![NO_GATEWAY.to_owned()];
        }
        self.alerts.as_ref().map(lines).unwrap_or_default()
    }

    /// How many of the [`lines`](Self::lines) are critical.
    pub(super) fn critical_lines(&self) -> usize {
        let kinds = self.alerts.iter().flat_map(|list| list.counts.keys());
        usize::from(self.is_gateway_down) + kinds.filter(|kind| kind.severity() == Severity::Critical).count()
    }

    /// A line if these response times break an objective for all requests. The page judges its own requests likewise.
    pub(super) fn slow_responses(&self, times_ms: &[f64]) -> Option<String> {
        let spec = self.objectives.as_ref();
        let spec = spec.filter(|spec| times_ms.len() as u64 >= spec.min_events.max(1))?;
        let is_broken = |objective: &&Objective| {
            let is_general = objective.of == Of::Requests && objective.path.is_none() && objective.method.is_none();
            let is_late = |ms: &&f64| objective.max_ms.is_some_and(|max_ms| **ms > max_ms);
            // Each response adds what it exceeds the target by, so the sum is negative if too many were late.
            let score = |ms: &f64| if is_late(&ms) { 0.0 } else { 100.0 } - objective.target_percent;
            is_general && times_ms.iter().map(score).sum::<f64>() < 0.0
        };
        let names: Vec<_> = spec.objectives.iter().filter(is_broken).map(|one| one.name.as_str()).collect();
        (!names.is_empty()).then(|| format!("SLO violated: responses {}", names.join(", ")))
    }
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use axum::routing::get;
    use axum::{Json, Router};
    use crossterm::event::KeyCode;
    use domain::alert::{Alert, AlertKind};
    use serde_json::json;
    use tokio::net::TcpListener;

    use super::*;
    use crate::alerts::summary::NAMED_MAX;
    use crate::top::collect::{Collector, Snapshot};
    use crate::top::{Dashboard, Table, View, layout};

    async fn snapshot_of(router: Router) -> Snapshot {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move { axum::serve(listener, router).await });
        Collector::new(&url, &url, &Default::default()).unwrap().collect().await
    }

    #[tokio::test]
    async fn the_screen_shows_every_kind_and_when_each_drone_reported() {
        let lost = |number: u32| Alert {
            drone_id: Some(format!("drone-{number}")),
            since: Some(number.into()),
            ..Alert::new(AlertKind::DroneLost, "")
        };
        let others = AlertKind::ALL.into_iter().filter(|kind| *kind != AlertKind::DroneLost);
        let others = others.map(|kind| Alert::new(kind, format!("{}\n\x1b[2J", kind.name())));
        let alerts: Vec<_> = (1..=1_000).map(lost).chain(others).collect();
        let alerts = AlertList::new(&alerts, NAMED_MAX, false);
        let drones = json!({"items": [
            {"id": "drone-1", "status": "lost", "reported_at": 958.0, "silent": true, "telemetry_error": "battery: got null"},
            {"id": "drone-2", "status": "idle", "battery": 80, "reported_at": 999.0, "out_of_service": {"reason": "rotor"}},
            {"id": "drone-3", "status": "busy", "battery": 11, "trouble": {"action": "hold", "reason": "no_fly_zone"}},
        ]});
        let router = Router::new()
            .route("/alerts", get(|| async { Json(alerts) }))
            .route("/drones", get(|| async { Json(drones) }))
            .route("/stats", get(|| async { Json(json!({"now": 1_000.0, "deliveries": {}})) }));
        let mut snapshot = snapshot_of(router).await;
        snapshot.errors.clear();
        let (dashboard, mut view) = (Dashboard::new(&snapshot, None, 0), View::new(Table::Drones));
        view.refresh(&snapshot);
        let screen = |view: &View, size| {
            let lines = layout::lines(&dashboard, view, size, 10).into_iter();
            lines.map(|(_, text)| text.split_whitespace().collect::<Vec<_>>().join(" ") + "\n").collect::<String>()
        };

        for text in [screen(&view, (80, 25)), dashboard.text()] {
            let grouped = "! 1000 drones are lost: drone-1000, drone-999, drone-998 and 997 more\n";
            assert!(text.contains(grouped) && !text.contains('\x1b'), "{text}");
            assert_eq!(text.lines().filter(|line| line.starts_with("! ")).count(), AlertKind::ALL.len(), "{text}");
        }
        let wide = screen(&view, (80, 25));
        assert!(wide.contains(">drone-1 lost - - - 42 silent\ndrone-3 busy - 11 - - holds: no_fly_zone\n"), "{wide}");
        assert!(wide.contains("drone-2 idle - 80 - 1 out of service\n"), "{wide}");
        let small = screen(&view, (46, 14));
        assert!(small.starts_with("! kv_unavailable") && small.contains("more: dronedispatch alerts"), "{small}");
        assert!(view.press(KeyCode::Enter.into()).is_continue());
        let details = screen(&view, (46, 14));
        assert!(details.contains("report s 42\n") && details.contains("battery: got null"), "{details}");
    }

    #[tokio::test]
    async fn an_lb_without_gateways_is_told_from_a_rejected_key_and_a_wrong_path() {
        for (status, expected) in [(503, &[NO_GATEWAY][..]), (401, &[]), (404, &[])] {
            let status = StatusCode::from_u16(status).unwrap();
            let snapshot = snapshot_of(Router::new().fallback(move || async move { status })).await;
            assert_eq!(snapshot.trouble.lines(), expected);
        }
    }

    #[test]
    fn slow_responses_break_a_promise_once_there_are_enough() {
        let trouble = Trouble { objectives: Some(Spec::default()), ..Trouble::default() };
        let judged = |fast, slow| trouble.slow_responses(&[vec![5.0; fast], vec![400.0; slow]].concat());
        assert_eq!((judged(0, 19), judged(19, 1)), (None, None));
        assert_eq!(judged(18, 2).unwrap(), "SLO violated: responses within 300 ms");
    }
}

//! Computes medians over the rounds, and ratios within each round. A temporary slowdown of the machine affects both
//! sides of a ratio.

use std::fmt::Write as _;

use kv_bench::Spread;
use serde::Serialize;

use crate::args::{Args, Route};
use crate::load::WindowFigures;

/// The result of one window.
#[derive(Debug, Serialize)]
pub(crate) struct Window {
    pub(crate) via: Route,
    pub(crate) bytes: u32,
    pub(crate) round: u32,
    #[serde(flatten)]
    pub(crate) measured: WindowFigures,
}

/// A row of the table: one route at one answer size.
#[derive(Debug, Serialize)]
struct Row {
    via: Route,
    bytes: u32,
    requests_per_sec: Option<Spread>,
    p50_ms: Option<Spread>,
    p99_ms: Option<Spread>,
    proxy_cpu_sec_per_1000: Option<Spread>,
    requests_per_sec_to_nginx: Option<Spread>,
    p99_to_nginx: Option<Spread>,
}

/// Everything that was measured.
#[derive(Debug, Serialize)]
pub(crate) struct Report<'a> {
    args: &'a Args,
    versions: Vec<String>,
    rows: Vec<Row>,
    windows: Vec<Window>,
}

impl<'a> Report<'a> {
    pub(crate) fn new(args: &'a Args, versions: Vec<String>, windows: Vec<Window>) -> Self {
        let mut rows = Vec::new();
        for bytes in &args.sizes {
            for via in &args.targets {
                rows.push(row(&windows, *via, *bytes));
            }
        }
        Self { args, versions, rows, windows }
    }

    pub(crate) fn table(&self) -> String {
        let mut text = String::new();
        for bytes in &self.args.sizes {
            // Writing into a String cannot fail.
            let _ = writeln!(
                text,
                "\n{bytes} bytes, {} connections, median (smallest-largest) of {} rounds of {} s\n\
                 {:<8} {:>24} {:>20} {:>20} {:>24} {:>18} {:>18}",
                self.args.connections,
                self.args.rounds,
                self.args.seconds,
                "way",
                "requests/s",
                "p50 ms",
                "p99 ms",
                "CPU s/1k",
                "req/s to nginx",
                "p99 to nginx"
            );
            for row in self.rows.iter().filter(|row| row.bytes == *bytes) {
                let _ = writeln!(
                    text,
                    "{:<8} {:>24} {:>20} {:>20} {:>24} {:>18} {:>18}",
                    row.via.name(),
                    show(row.requests_per_sec, 0),
                    show(row.p50_ms, 2),
                    show(row.p99_ms, 2),
                    show(row.proxy_cpu_sec_per_1000, 4),
                    show(row.requests_per_sec_to_nginx, 2),
                    show(row.p99_to_nginx, 2)
                );
            }
        }
        let _ = writeln!(text, "\n{}", self.versions.join("\n"));
        text
    }
}

fn row(windows: &[Window], via: Route, bytes: u32) -> Row {
    let of = |via: Route| windows.iter().filter(move |window| window.via == via && window.bytes == bytes);
    let figures =
        |figure: fn(&WindowFigures) -> Option<f64>| Spread::of(of(via).filter_map(|window| figure(&window.measured)));
    let ratio = |figure: fn(&WindowFigures) -> f64| {
        let of_round = |window: &Window| {
            let nginx = of(Route::Nginx).find(|other| other.round == window.round)?;
            Some(figure(&window.measured) / figure(&nginx.measured))
        };
        Spread::of(of(via).filter_map(of_round))
    };
    Row {
        via,
        bytes,
        requests_per_sec: figures(|measured| Some(measured.requests_per_sec)),
        p50_ms: figures(|measured| Some(measured.p50_ms)),
        p99_ms: figures(|measured| Some(measured.p99_ms)),
        proxy_cpu_sec_per_1000: figures(|measured| measured.proxy_cpu_sec_per_1000),
        requests_per_sec_to_nginx: ratio(|measured| measured.requests_per_sec),
        p99_to_nginx: ratio(|measured| measured.p99_ms),
    }
}

fn show(spread: Option<Spread>, digits: usize) -> String {
    spread.map_or_else(
        || "-".to_owned(),
        |Spread { median, min, max }| format!("{median:.digits$} ({min:.digits$}-{max:.digits$})"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(via: Route, round: u32, requests_per_sec: f64) -> Window {
        Window {
            via,
            bytes: 1024,
            round,
            measured: WindowFigures {
                seconds: 1.0,
                requests: 1,
                requests_per_sec,
                p50_ms: 1.0,
                p99_ms: 2.0,
                max_ms: 3.0,
                proxy_cpu_sec_per_1000: (via != Route::Direct).then_some(0.01),
            },
        }
    }

    #[test]
    fn ratios_are_taken_within_a_round() {
        // In the second round, the machine was half as fast for both.
        let windows = [
            window(Route::Ours, 1, 80.0),
            window(Route::Nginx, 1, 100.0),
            window(Route::Ours, 2, 45.0),
            window(Route::Nginx, 2, 50.0),
            window(Route::Ours, 3, 100.0),
            window(Route::Nginx, 3, 100.0),
        ];
        let row = row(&windows, Route::Ours, 1024);
        assert_eq!(row.requests_per_sec_to_nginx, Some(Spread { median: 0.9, min: 0.8, max: 1.0 }));
        assert_eq!(row.requests_per_sec.map(|spread| spread.median), Some(80.0));
    }

    #[test]
    fn what_was_not_measured_has_no_figure() {
        let row = row(&[window(Route::Direct, 1, 10.0)], Route::Direct, 1024);
        assert!(row.requests_per_sec_to_nginx.is_none() && row.proxy_cpu_sec_per_1000.is_none());
        assert_eq!(show(row.requests_per_sec, 0), "10 (10-10)");
        assert_eq!(show(None, 2), "-");
    }
}

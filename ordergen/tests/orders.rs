//! The generator against a small server that fails in every relevant way.

#![allow(clippy::unwrap_used, reason = "a panic here is the report")]

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use domain::fleet_kind::MADE_UP_KEY_PREFIX;
use domain::geo::Bounds;
use domain::order::NewOrder;
use domain::zones::ZonesConfig;
use ordergen::{Config, Pauses, Summary, measure};
use service::Shutdown;
use service::settings::try_parse_from;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;

const PATIENCE: Duration = Duration::from_secs(10);

/// Orders by key, with the number of requests that carried the key.
type Book = Arc<Mutex<HashMap<String, (NewOrder, usize)>>>;

/// Serves `POST /deliveries`. It stores every order once per key and answers with `answer`, which gets the number of
/// the attempt (from 1).
async fn server<F>(answer: F) -> (SocketAddr, Book)
where
    F: Fn(usize) -> Response + Clone + Send + Sync + 'static,
{
    server_with(Router::new(), answer).await
}

/// The same with further routes.
async fn server_with<F>(router: Router, answer: F) -> (SocketAddr, Book)
where
    F: Fn(usize) -> Response + Clone + Send + Sync + 'static,
{
    let book = Book::default();
    let seen = Arc::clone(&book);
    let route = post(move |headers: HeaderMap, body: String| {
        let (seen, answer) = (Arc::clone(&seen), answer.clone());
        async move {
            let key = headers["idempotency-key"].to_str().unwrap().to_owned();
            let order = NewOrder::parse(&serde_json::from_str(&body).unwrap()).unwrap();
            let mut seen = seen.lock().unwrap();
            let (first, attempts) = seen.entry(key).or_insert((order.clone(), 0));
            assert_eq!(*first, order, "one key, one order");
            *attempts += 1;
            answer(*attempts)
        }
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router.route("/deliveries", route)).await });
    (addr, book)
}

fn config(addr: SocketAddr, flags: &[&str]) -> Config {
    let url = format!("http://{addr}/");
    // 200 orders a second without a pause.
    let fast = ["ordergen", "--lb-url", &url, "--low-rps", "200", "--peak-rps", "200", "--silent-sec", "0"];
    try_parse_from([&fast, flags].concat()).unwrap()
}

async fn run(config: &Config) -> Summary {
    let pauses = Pauses { first: Duration::from_millis(2), max: Duration::from_millis(10) };
    tokio::time::timeout(PATIENCE, measure(config, Shutdown::new(), pauses)).await.unwrap().unwrap().summary
}

#[tokio::test]
async fn the_first_order_is_already_for_the_city_of_the_system() {
    let bern = Bounds { lat_min: 46.9, lat_max: 47.0, lon_min: 7.35, lon_max: 7.55 };
    let reads = Arc::new(Mutex::new(0));
    let zones = get(move || async move {
        let mut reads = reads.lock().unwrap();
        *reads += 1;
        if *reads == 1 {
            return StatusCode::SERVICE_UNAVAILABLE.into_response();
        }
        axum::Json(ZonesConfig::build(bern, 2, 2).unwrap()).into_response()
    });
    let router = Router::new().route("/zones", zones);
    let (addr, book) = server_with(router, |_| StatusCode::CREATED.into_response()).await;
    assert_eq!(run(&config(addr, &["--total", "10"])).await.accepted, 10);
    let is_in_bern = |(order, _): &(NewOrder, usize)| bern.contains(order.origin) && bern.contains(order.destination);
    assert!(book.lock().unwrap().values().all(is_in_bern));
}

#[tokio::test]
async fn total_is_exact_and_a_seed_repeats_the_orders() {
    let mut runs = Vec::new();
    for _ in 0..2 {
        let (addr, book) = server(|_| StatusCode::CREATED.into_response()).await;
        let summary = run(&config(addr, &["--total", "25", "--seed", "7"])).await;
        let expected = Summary { accepted: 25, ..Summary::default() };
        assert_eq!(summary, expected);
        let mut orders: Vec<String> =
            book.lock().unwrap().values().map(|(order, _)| serde_json::to_string(order).unwrap()).collect();
        orders.sort();
        runs.push((orders, book));
    }
    assert_eq!(runs[0].0.len(), 25);
    assert_eq!(runs[0].0, runs[1].0, "the same orders");
    let second = runs[1].1.lock().unwrap();
    assert!(runs[0].1.lock().unwrap().keys().all(|key| !second.contains_key(key)), "but not the same keys");
}

#[tokio::test]
async fn orders_are_repeated_with_their_key_until_accepted() {
    // The first attempt is answered with an error, the second arrives but seems lost, the third finds the order there.
    let (addr, book) = server(|attempt| match attempt {
        1 => StatusCode::SERVICE_UNAVAILABLE.into_response(),
        2 => StatusCode::GATEWAY_TIMEOUT.into_response(),
        _ => StatusCode::OK.into_response(),
    })
    .await;
    let summary = run(&config(addr, &["--total", "5"])).await;
    assert_eq!((summary.accepted, summary.repeated, summary.failed, summary.retries), (5, 5, 0, 10));
    assert!(book.lock().unwrap().values().all(|(_, attempts)| *attempts == 3));
    assert_eq!(book.lock().unwrap().len(), 5, "no order more than asked for");
}

#[tokio::test]
async fn refused_orders_are_not_repeated_and_do_not_count() {
    let refused = Arc::new(Mutex::new(0));
    let count = Arc::clone(&refused);
    let (addr, book) = server(move |_| {
        let mut count = count.lock().unwrap();
        *count += 1;
        if *count <= 3 {
            (StatusCode::UNPROCESSABLE_ENTITY, [("content-type", "application/json")], "{\"detail\":\"weight: got 0\"}")
                .into_response()
        } else {
            StatusCode::CREATED.into_response()
        }
    })
    .await;
    let summary = run(&config(addr, &["--total", "4"])).await;
    assert_eq!((summary.accepted, summary.failed, summary.retries), (4, 3, 0));
    assert_eq!(book.lock().unwrap().len(), 7);
}

#[tokio::test]
async fn a_wrong_url_or_key_ends_the_run() {
    for (status, setting) in [
        (StatusCode::NOT_FOUND, "LB_URL"),
        (StatusCode::METHOD_NOT_ALLOWED, "LB_URL"),
        (StatusCode::UNAUTHORIZED, "API_KEY"),
    ] {
        let (addr, _) = server(move |_| status.into_response()).await;
        let config = config(addr, &["--total", "1"]);
        let ended = tokio::time::timeout(PATIENCE, measure(&config, Shutdown::new(), Pauses::default())).await;
        let error = ended.unwrap().unwrap_err().to_string();
        assert!(error.contains(setting) && error.contains(status.as_str()), "{error}");
    }
}

#[tokio::test]
async fn a_rate_limit_is_obeyed() {
    let (addr, _) = server(|attempt| match attempt {
        1 => (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "1")]).into_response(),
        _ => StatusCode::CREATED.into_response(),
    })
    .await;
    let started = Instant::now();
    let summary = run(&config(addr, &["--total", "1"])).await;
    assert_eq!((summary.accepted, summary.retries), (1, 1));
    assert!(started.elapsed() >= Duration::from_secs(1), "not before the second is over");
}

#[tokio::test]
async fn attempts_are_bounded() {
    test_support::idle_clock::start();
    let (addr, book) = server(|_| StatusCode::BAD_GATEWAY.into_response()).await;
    let shutdown = Shutdown::new();
    let stop = shutdown.clone();
    let seen = Arc::clone(&book);
    tokio::spawn(async move {
        // Waits until the first order must have been given up.
        while seen.lock().unwrap().values().all(|(_, attempts)| *attempts < 12) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        stop.stop();
    });
    let quick = Pauses { first: Duration::from_millis(1), max: Duration::from_millis(2) };
    let summary =
        tokio::time::timeout(PATIENCE, measure(&config(addr, &[]), shutdown, quick)).await.unwrap().unwrap().summary;
    assert!(summary.failed >= 1 && summary.accepted == 0, "{summary}");
    assert!(book.lock().unwrap().values().all(|(_, attempts)| *attempts <= 12));
}

#[tokio::test]
async fn a_server_that_hangs_up_is_tried_again_and_the_stop_is_prompt() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = config(listener.local_addr().unwrap(), &["--total", "1"]);
    let shutdown = Shutdown::new();
    let stop = shutdown.clone();
    let running = tokio::spawn(async move { measure(&config, shutdown, Pauses::default()).await });
    let mut posts = 0;
    while posts < 3 {
        let (mut stream, _) = tokio::time::timeout(PATIENCE, listener.accept()).await.unwrap().unwrap();
        // The others are reads of the city.
        posts += usize::from(stream.read_u8().await.unwrap() == b'P');
    }
    // From here on nobody listens.
    drop(listener);
    // Only waits count from here on, not the speed of the machine.
    tokio::time::pause();
    let stopped = tokio::time::Instant::now();
    stop.stop();
    let summary = tokio::time::timeout(PATIENCE, running).await.unwrap().unwrap().unwrap().summary;
    assert_eq!((summary.accepted, summary.unfinished), (0, 1));
    assert!(summary.retries >= 2, "{summary}");
    assert!(stopped.elapsed() < Duration::from_secs(4), "stops promptly");
}

#[tokio::test]
async fn bad_settings_are_refused_here_too() {
    let config: Config = try_parse_from(["ordergen", "--weight-min", "5", "--weight-max", "1"]).unwrap();
    let error = measure(&config, Shutdown::new(), Pauses::default()).await.unwrap_err();
    assert!(error.to_string().contains("WEIGHT_MIN"), "{error}");
}

#[tokio::test]
async fn a_real_fleet_makes_it_idle() {
    let (addr, book) = server(|_| StatusCode::CONFLICT.into_response()).await;
    let summary = run(&config(addr, &["--rate", "100", "--duration", "0.5", "--concurrency", "1"])).await;
    assert_eq!((summary.accepted, summary.retries), (0, 0));
    let book = book.lock().unwrap();
    assert!(book.len() == 1 && book.keys().all(|key| key.starts_with(MADE_UP_KEY_PREFIX)), "{book:?}");
}

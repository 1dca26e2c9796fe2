//! Programs are killed or stopped while orders keep arriving.

use std::time::{Duration, Instant};

use reqwest::Client;
use test_support::speed;

use crate::process::{FORCED_EXIT_AFTER, Process, wait_until};
use crate::system::{Options, System, body, broker, order, place_new, turn};

/// Longest time for a request while a node dies.
const REQUEST_WITHIN: Duration = Duration::from_secs(2);

/// A steady stream of orders. Each must be accepted at the first attempt.
struct Stream {
    http: Client,
    lb: String,
    next: u32,
    ids: Vec<String>,
    slowest: Duration,
}

impl Stream {
    fn new(system: &System) -> Self {
        Self { http: crate::system::client(), lb: system.lb.url(), next: 0, ids: Vec::new(), slowest: Duration::ZERO }
    }

    /// Sends an order at every interval `every`, for the time `lasting`. A slow machine takes longer, and sends as many.
    async fn send(&mut self, every: Duration, lasting: Duration) {
        let mut ticks = tokio::time::interval(every);
        for _ in 0..=lasting.as_millis().div_ceil(every.as_millis()) {
            ticks.tick().await;
            self.next += 1;
            let begun = Instant::now();
            let key = format!("stream-{}", self.next);
            let record = place_new(&self.http, &self.lb, &order(self.next), &key).await;
            self.slowest = self.slowest.max(begun.elapsed());
            self.ids.push(record["id"].as_str().expect("an id").to_owned());
        }
    }
}

#[tokio::test]
async fn a_kvstore_killed_under_load_loses_no_order() {
    let _turn = turn().await;
    let mut system = System::start(Options::fast()).await;
    let mut stream = Stream::new(&system);
    let every = Duration::from_millis(500);
    stream.send(every, Duration::from_secs(2)).await;
    for victim in 0..3 {
        system.kv.stores[victim].kill();
        stream.send(every, Duration::from_secs(2)).await;
        system.kv.stores[victim].start_again();
        wait_until(Duration::from_secs(5), "the restarted node has the writes that it missed", async || {
            for id in &stream.ids {
                if system.kv.holders(&format!("delivery:{id}")).await != 2 {
                    return false;
                }
            }
            true
        })
        .await;
    }
    speed::check_time("the slowest order", stream.slowest, REQUEST_WITHIN);
    let took = system.all_delivered(&stream.ids, Duration::from_secs(150)).await;
    println!(
        "{} orders, the slowest took {:?}, all delivered {took:?} after the last",
        stream.ids.len(),
        stream.slowest
    );
}

#[tokio::test]
#[ignore = "long: a fault run"]
async fn everything_killed_at_once_loses_no_acknowledged_order() {
    let _turn = turn().await;
    let mut system = System::start(Options::default()).await;
    let mut stream = Stream::new(&system);
    stream.send(Duration::from_millis(200), Duration::from_secs(2)).await;
    let System { kv, gateways, dispatcher, drones, lb, .. } = &mut system;
    let mut everything: Vec<_> = kv.stores.iter_mut().chain([&mut kv.fronts[0]]).chain(gateways).collect();
    everything.extend([dispatcher, lb]);
    everything.extend(drones);
    for process in &mut everything {
        process.kill();
    }
    for process in &mut everything {
        process.start_again();
    }
    system.kv.ready().await;
    system.ready().await;
    system.all_delivered(&stream.ids, Duration::from_secs(120)).await;
}

#[tokio::test]
#[ignore = "needs RabbitMQ"]
async fn orders_are_delivered_during_and_after_an_outage_of_rabbitmq() {
    let _turn = turn().await;
    let mut broker = broker().await;
    let options = Options { rabbit_url: Some(broker.url.clone()), ..Options::fast() };
    let system = System::start(options).await;
    let mut stream = Stream::new(&system);
    stream.send(Duration::from_secs(1), Duration::from_secs(3)).await;
    broker.stop();
    let before = stream.ids.len();
    stream.send(Duration::from_secs(1), Duration::from_secs(30)).await;
    // Orders are accepted, assigned and delivered without a broker.
    let first = stream.ids[before].clone();
    system.all_delivered(&[first], Duration::from_secs(90)).await;
    let broker = tokio::task::spawn_blocking(move || broker.start_again().map(|()| broker)).await.expect("no panic");
    let _broker = broker.expect("the broker starts again");
    stream.send(Duration::from_secs(1), Duration::from_secs(2)).await;
    let metrics = format!("{}/metrics", system.drones[0].url());
    wait_until(Duration::from_secs(40), "drone-sim is connected to the broker again", async || {
        let Ok(response) = system.http.get(&metrics).send().await else {
            return false;
        };
        response.text().await.is_ok_and(|text| text.contains("drone_sim_bus_connected 1"))
    })
    .await;
    system.all_delivered(&stream.ids, Duration::from_secs(150)).await;
}

#[tokio::test]
#[ignore = "long: a fault run"]
async fn a_paused_kvstore_delays_no_order() {
    let _turn = turn().await;
    let system = System::start(Options::fast()).await;
    let mut stream = Stream::new(&system);
    for store in &system.kv.stores {
        // The pause is longer than every timeout. For TCP the program looks alive, but it never responds.
        store.signal("STOP");
        stream.send(Duration::from_millis(300), Duration::from_secs(4)).await;
        store.signal("CONT");
        stream.send(Duration::from_millis(300), Duration::from_secs(1)).await;
    }
    speed::check_time("the slowest order", stream.slowest, REQUEST_WITHIN);
    system.all_delivered(&stream.ids, Duration::from_secs(150)).await;
}

#[tokio::test]
async fn every_program_exits_soon_after_sigterm() {
    let _turn = turn().await;
    let mut system = System::start(Options::default()).await;
    assert_eq!(system.order(&order(1), None).await.status(), 201);
    let lb_url = system.lb.url();
    let mut generator = Process::worker("ordergen", &[("LB_URL", &lb_url), ("LOW_RPS", "5")]);
    wait_until(Duration::from_secs(20), "the order generator's orders are accepted", async || {
        let response = system.http.get(system.url("/deliveries?limit=100")).send().await.expect("a response");
        body(response).await["count"].as_u64() > Some(5)
    })
    .await;
    let System { kv, gateways, dispatcher, drones, lb, .. } = &mut system;
    let mut everything = vec![&mut generator, lb];
    everything.extend(gateways);
    everything.extend([dispatcher, &mut kv.fronts[0]]);
    everything.extend(drones);
    everything.extend(&mut kv.stores);
    for process in everything {
        let took = process.stop();
        assert!(took < FORCED_EXIT_AFTER, "{process:?} took {took:?}");
    }
}

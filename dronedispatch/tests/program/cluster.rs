//! Real kvstores and a kvfront.

use clap::Parser as _;
use kv_client::{Kv, Options};
use service::Shutdown;
use test_support::until_blocking;
use tokio::net::TcpListener;
use tokio::task::block_in_place;

use crate::{program, run};

pub(crate) const KEYS: usize = 40;

/// Servers in this process, which end with it.
pub(crate) struct Cluster {
    folder: tempfile::TempDir,
    pub(crate) kvfront: String,
}

async fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    (listener, url)
}

impl Cluster {
    /// The nodes `a`, `b` and `c` with [`KEYS`] keys, and a kvfront with these flags.
    pub(crate) async fn start(flags: &[&str]) -> Self {
        let (listener, kvfront) = listen().await;
        let folder = tempfile::tempdir().unwrap();
        let cluster = Self { folder, kvfront };
        let backends = [cluster.node("a").await, cluster.node("b").await, cluster.node("c").await].join(",");
        let config = kvfront::Config::parse_from([&["kvfront", "--backends", &backends], flags].concat());
        tokio::spawn(kvfront::run(config, listener, Shutdown::new()));
        let put = || run(&mut program(&["kv", "--url", &cluster.kvfront, "put", "first", "1"])).2;
        block_in_place(|| until_blocking("the KV serves", || put() == Some(0)));
        let kv = cluster.kv();
        for number in 0..KEYS {
            kv.put(&format!("key:{number}"), &number).await.unwrap();
        }
        cluster
    }

    /// Starts an empty kvstore, and returns `NAME=URL`.
    pub(crate) async fn node(&self, name: &str) -> String {
        let (listener, url) = listen().await;
        let file = self.folder.path().join(name).display().to_string();
        let config = kvstore::Config::parse_from(["kvstore", "--db-file", &file]);
        tokio::spawn(kvstore::run(config, listener, Shutdown::new()));
        let is_ready =
            async || reqwest::get(format!("{url}/ready")).await.is_ok_and(|response| response.status().is_success());
        let runtime = tokio::runtime::Handle::current();
        block_in_place(|| until_blocking("a kvstore is ready", || runtime.block_on(is_ready())));
        format!("{name}={url}")
    }

    pub(crate) fn kv(&self) -> Kv {
        let options = Options { write_retries: 3, ..Options::default() };
        Kv::new(&self.kvfront, options).unwrap()
    }
}

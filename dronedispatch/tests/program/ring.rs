//! `ring` against real kvstores and kvfronts.

use serde_json::{Value, json};
use tokio::task::block_in_place;

use crate::cluster::{Cluster, KEYS};
use crate::{Terminal, program, run};

impl Cluster {
    /// The JSON result of `ring WORDS`, which must end with this exit code.
    fn ring(&self, words: &[&str], code: i32) -> Value {
        let mut command = program(&[&["ring", "--url", &self.kvfront, "--json"], words].concat());
        let (said, complaint, ended) = block_in_place(|| run(&mut command));
        assert_eq!(ended, Some(code), "{words:?}: {said}{complaint}");
        assert!(!complaint.contains(['\r', '\x1b']), "a pipe gets plain lines: {complaint:?}");
        serde_json::from_str(&said).unwrap()
    }

    async fn assert_has_every_key(&self) {
        let page = self.kv().scan_all::<usize>("key:", KEYS + 1).await.unwrap();
        assert_eq!(page.into_good().count(), KEYS);
    }
}

fn names(result: &Value) -> Vec<&str> {
    let nodes = result["nodes"].as_array().unwrap().iter();
    nodes.map(|node| node["name"].as_str().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ring_grows_heals_and_shrinks() {
    let cluster = Cluster::start(&[]).await;
    let rejected = cluster.ring(&["rf", "4"], 1);
    assert!(rejected["error"].as_str().unwrap().contains("rf is 4"), "{rejected}");

    let d = cluster.node("d").await;
    let grown = cluster.ring(&["add", &d, "--rf", "3"], 0);
    assert_eq!((names(&grown), &grown["rf"]), (vec!["a", "b", "c", "d"], &json!(3)));
    assert!(grown["backends"].as_str().unwrap().ends_with(&d), "{grown}");

    let replaced = cluster.ring(&["replace", "a", &cluster.node("e").await], 0);
    assert_eq!(replaced["switch_off"], json!(["a"]));
    let shrunk = cluster.ring(&["remove", "b", "--rf", "2"], 0);
    assert_eq!((names(&shrunk), &shrunk["outcome"]), (vec!["c", "d", "e"], &json!("completed")));
    cluster.assert_has_every_key().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn a_change_outlives_ctrl_c_and_can_be_abandoned() {
    let cluster = Cluster::start(&["--repair-keys-per-sec", "1"]).await;
    let (program, d) = (env!("CARGO_BIN_EXE_dronedispatch"), cluster.node("d").await);
    let on_terminal =
        |words: &str| Terminal::run(&format!("TERM=xterm {program} ring --url {} {words}", cluster.kvfront));
    block_in_place(|| {
        let mut adding = on_terminal(&format!("add {d} --rf 4"));
        adding.until_shown("] copying");
        let mut watching = on_terminal("status --watch");
        adding.press("\x03");
        assert_eq!(adding.end(), Some(130));
        adding.until_shown("continues");

        watching.until_shown("] copying");
        assert_eq!(cluster.ring(&["abandon"], 0)["switch_off"], json!(["d"]));
        assert_eq!(watching.end(), Some(1));
        watching.until_shown("Somebody else has abandoned the change");
    });
    cluster.assert_has_every_key().await;
}

//! Lists of busy and of large prefixes.

use tokio::time::sleep;

use super::rig::{MAX_LIST_BYTES, Rig, SEC, TestAdapter, acquire, content, key, set, under};
use crate::error::{Error, Result};
use crate::keys::Consistency::{self, Atomic, SingleScan, Snapshot};
use crate::keys::{Format, Listing};
use crate::model::selection::Selection;
use crate::model::session::{Behavior, SessionId};
use crate::model::write::Write;

const NAMES: Format<'_> = Format::Names { separator: "" };
const FOLDERS: Format<'_> = Format::Names { separator: "/" };

async fn list(instance: &TestAdapter, format: Format<'_>, consistency: Consistency) -> Result<Listing> {
    instance.keys.list(&under(""), format, consistency).await
}

async fn json(instance: &TestAdapter, format: Format<'_>) -> Result<String> {
    list(instance, format, Snapshot).await.map(Listing::into_json)
}

async fn fill(instance: &TestAdapter, prefix: &str, keys: usize) {
    for n in 0..keys {
        instance.change(&format!("{prefix}{n:04}"), set(0)).await;
    }
}

/// A store in which one scan takes longer than the pause between two bursts of writes.
async fn slow_scans() -> (Rig, SessionId) {
    let rig = Rig::new(0);
    fill(&rig.fast, "a/", 2).await;
    rig.memory.lock().page_delay = SEC / 20;
    let id = rig.fast.session(Behavior::Release, 999 * SEC, SEC).await.unwrap();
    (rig, id)
}

fn kept_changing<T>(result: Result<T>) -> bool {
    result.is_err_and(|error| error.to_string().contains("kept changing"))
}

#[tokio::test(start_paused = true)]
async fn values_are_mixed_only_if_a_full_snapshot_fails() {
    for is_held in [false, true] {
        let (Rig { fast, slow, .. }, id) = slow_scans().await;
        fast.change("k", if is_held { acquire(id) } else { set(0) }).await;
        let is_mixed =
            async |instance, format, mode| list(instance, format, mode).await.map(|list| list.has_mixed_values);
        let lists = async {
            // The writer's own adapter pauses it.
            assert_eq!(is_mixed(&fast, Format::Pairs, Snapshot).await, Ok(false));
            assert_eq!(is_mixed(&slow, NAMES, Snapshot).await, Ok(false));
            assert_eq!(is_mixed(&slow, Format::Pairs, SingleScan).await, Ok(false));
            assert_eq!(is_mixed(&slow, Format::Pairs, Snapshot).await, Ok(true));
            assert!(kept_changing(list(&slow, Format::TxnResults, Atomic).await));
        };
        fast.while_writing("k", &[set(1), set(2)], lists).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_of_keys_sessions_or_a_lock_is_noticed_even_if_it_is_undone() {
    let (Rig { fast, slow, .. }, id) = slow_scans().await;
    for (name, writes) in [
        ("created", vec![set(1), Write::Delete]),
        ("held", vec![acquire(id), Write::Release(content(0), id), set(1)]),
        ("jobs/.lock", vec![set(1), set(2)]),
    ] {
        let result = fast.while_writing(name, &writes, json(&slow, Format::Pairs)).await;
        assert!(kept_changing(result), "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_folder_is_listed_while_it_has_a_live_key() {
    let (Rig { fast, slow, .. }, _) = slow_scans().await;
    let id = fast.session(Behavior::Delete, 5 * SEC, SEC).await.unwrap();
    for name in ["a/0", "b/0", "b/1"] {
        fast.change(name, acquire(id)).await;
    }
    let folders = fast.while_writing("a/z", &[set(1), Write::Delete], json(&slow, FOLDERS)).await;
    assert_eq!(folders.unwrap(), r#"["a/","b/"]"#);
    // Without reapers, the list has to free the keys itself.
    fast.stop.stop();
    slow.stop.stop();
    sleep(5 * SEC).await;
    assert_eq!(json(&slow, FOLDERS).await.unwrap(), r#"["a/"]"#);
}

#[tokio::test(start_paused = true)]
async fn the_size_limit_counts_the_response() {
    let Rig { fast, .. } = Rig::new(0);
    fill(&fast, "a/", MAX_LIST_BYTES / r#""a/0000","#.len()).await;
    assert_eq!(json(&fast, NAMES).await.unwrap().len(), MAX_LIST_BYTES);
    fill(&fast, "b/", 1).await;
    assert!(matches!(json(&fast, NAMES).await, Err(Error::TooLarge(_))));
    assert_eq!(json(&fast, FOLDERS).await.unwrap(), r#"["a/","b/"]"#);
}

#[tokio::test(start_paused = true)]
async fn more_markers_than_fit_the_memory_neither_fail_a_list_nor_hide_a_change() {
    let Rig { fast, slow, .. } = Rig::new(0);
    fill(&fast, "", MAX_LIST_BYTES / size_of::<u64>()).await;
    fast.keys.delete_tree(&key("")).await.unwrap();
    assert_eq!(json(&slow, Format::Pairs).await.unwrap(), "[]");
    let (result, ()) = tokio::join!(json(&slow, Format::Pairs), async {
        for _ in 0..10 {
            fast.change("z", set(1)).await;
            fast.change("z", Write::Delete).await;
            sleep(SEC).await;
        }
    });
    assert!(kept_changing(result));
}

#[tokio::test(start_paused = true)]
async fn markers_that_keep_expiring_are_no_change() {
    let Rig { fast, slow, .. } = Rig::new(0);
    for name in (0..300).map(|n| n.to_string()) {
        fast.change(&name, set(0)).await;
        fast.change(&name, Write::Delete).await;
        sleep(SEC / 10).await;
    }
    assert_eq!(json(&slow, Format::Pairs).await.unwrap(), "[]");
}

#[tokio::test(start_paused = true)]
async fn forbidden_keys_are_neither_too_large_nor_too_busy() {
    let (Rig { fast, slow, .. }, _) = slow_scans().await;
    fill(&fast, "b/", MAX_LIST_BYTES / "b/0000".len()).await;
    fill(&fast, "c/", 1).await;
    let selection = Selection::new(&key(""), ["consul:kv/c/", "consul:kv/a/0", "other", "consul:kv/a/"]);
    let list = slow.keys.list(&selection, NAMES, Atomic);
    let listing = fast.while_writing("busy", &[set(1), Write::Delete], list).await;
    assert_eq!(listing.unwrap().into_json(), r#"["a/0000","a/0001","c/0000"]"#);
}

//! Each note of each lesson against the steps that it narrates, with and without the lesson's rule.

use scenario::{NodeState, Switch, Trace, catalog};

use crate::lessons::trace;

/// Words of a note, and the facts at its last step: the nodes' values of x, and the responses during its steps.
type Claim = (&'static str, &'static str, &'static str);

const BOTH_STORE_1: Claim = ("Both homes store 1", "1 1 -", "ann ok");

#[rustfmt::skip]
fn claims(lesson: &str, has_rule: bool) -> Vec<Claim> {
    let (common, with, without): (&[Claim], &[Claim], &[Claim]) = match lesson {
        "put-and-get" => (&[
            ("asks the key’s two homes", "- - -", ""),
            ("Each home stores a copy", "1 1 -", ""),
            ("waits for two replies", "1 1 -", "ann ok"),
            ("Both say 1", "1 1 -", ""),
            ("n3 was not needed", "1 1 -", "bob 1"),
        ], &[], &[]),
        "spare" => (&[
            ("n2 crashes", "1 (-) -", ""),
            ("a hint for n2", "1 (-) 1>n2", ""),
            ("the spare stands in", "1 (-) 1>n2", "ann ok"),
        ], &[], &[]),
        "last-write-wins" => (&[
            ("turns to the spare", "1 - 1>n2", "ann ok"),
            ("Both homes store his 2", "2 2 1>n2", "bob ok"),
            ("n2 rejects it", "2 2 1>n2", ""),
            ("Both hold 2", "2 2 1>n2", ""),
        ], &[], &[]),
        "read-repair" => (&[
            BOTH_STORE_1,
            ("n3 takes the second copy", "2 (1) 2>n2", "ann ok"),
            ("its stale 1", "2 1 2>n2", ""),
            ("repairs the node", "2 2 2>n2", "bob 2"),
        ], &[], &[]),
        "quorum" => (&[], &[
            ("quorum is n1 and n3", "1 - 1>n2", "ann ok"),
            ("n2, which has no value", "(1) - 1>n2", ""),
            ("He repairs n2", "(1) 1 1>n2", ""),
            ("no completed write is missed", "(1) 1 1>n2", "bob 1"),
        ], &[
            ("only n1 has the value", "1 - -", "ann ok"),
            ("n2, which has no value", "(1) - -", ""),
            ("has missed a completed write", "(1) - -", "bob none"),
        ]),
        "lost-quorum" => (&[
            ("n2 and n3 crash", "1 (1) (-)", "ann ok"),
            ("He backs off", "1 (1) (-)", ""),
            ("has changed nothing", "1 (1) (-)", "bob unavailable"),
            ("n1 has stored it", "2 (1) (-)", "ann unknown"),
            ("a second node is back", "3 3 (-)", ""),
            ("main cost", "3 3 (-)", "bob ok"),
        ], &[], &[]),
        "write-back" => (&[
            BOTH_STORE_1,
            ("only n1 gets it", "2 1 -", "ann unknown"),
            ("2 on n1 and 1 on n2", "2 1 -", ""),
        ], &[
            ("waits for its reply", "2 1 -", ""),
            ("Bob is still waiting", "(2) 1 1>n1", "cleo 1"),
            ("two nodes have 2", "(2) 2 1>n1", "bob 2"),
        ], &[
            ("returns 2 at once", "2 1 -", "bob 2"),
            ("back in time", "(2) 1 -", "cleo 1"),
            ("too late", "(2) 2 -", ""),
        ]),
        "lost-update" => (&[
            ("is 10", "10 10 -", "ann ok"),
            ("both read 10", "10 10 -", "ann 10; bob 10"),
            ("Both write 11", "11 11 -", "ann ok"),
            ("the counter is 11", "11 11 -", "bob ok"),
        ], &[], &[]),
        "racing-cas" => (&[
            ("writes no value", "- - -", ""),
            ("x has no value", "- - -", ""),
            ("no value either", "- - -", ""),
        ], &[
            ("reject it", "- - -", ""),
            ("his round 2 succeeds", "2 2 -", "bob ok"),
            ("finds Bob’s 2", "2 2 -", ""),
            ("needs both rounds", "2 2 -", "ann failed, found 2"),
        ], &[
            ("store her 1", "1 1 -", ""),
            ("his round 2 succeeds", "2 2 -", "bob ok"),
            ("“ok” too", "2 2 -", "ann ok"),
        ]),
        "lost-response" => (
            &[("store the result", "1 1 -", ""), ("replies are lost", "1 1 -", "ann unknown")],
            &[("adds nothing", "1 1 -", "ann 1")],
            &[("counts twice", "2 2 -", "ann 2")],
        ),
        "fenced-lock" => (
            &[("Ann gets it", "- - -", "ann ok, fence 1"), ("fence 10002", "- - -", "bob ok, fence 10002"), ("his write", "2 2 -", "bob ok")],
            &[("is rejected", "2 2 -", "ann rejected, seen fence 10002")],
            &[("overwrites", "1 1 -", "ann ok")],
        ),
        "deleted-key" => (&[BOTH_STORE_1, ("n2 misses the delete", "tombstone (1) tombstone>n2", "ann ok")], &[
            ("the tombstone stays", "tombstone (1) tombstone>n2", ""),
            ("repairs n2", "tombstone tombstone tombstone>n2", "bob none"),
            ("only a floor", "floor floor floor", ""),
            ("the floor rejects it", "floor floor floor", ""),
        ], &[
            ("only a floor", "floor (1) floor", ""),
            ("the deleted value returns", "1 1 floor", "bob 1"),
            ("hold 1 again", "1 1 floor", ""),
        ]),
        "hinted-handoff" => (
            &[("belongs to n2", "1 (-) 1>n2", "ann ok")],
            &[("only then lets n3 forget", "1 1 floor", ""), ("The copy is home", "1 1 floor", "")],
            &[("Only the copy on n1", "1 - floor", ""), ("write is lost", "(1) - floor", "bob none")],
        ),
        "damaged-record" => (&[("n1 is destroyed", "damaged 1 -", "ann ok")], &[
            ("n1 abstains", "damaged 1 -", ""),
            ("n2 replies", "damaged 1 1>n1", "bob 1"),
            ("before it is restored", "damaged 1 1>n1", ""),
            ("replace a damaged record", "1 1 1>n1", ""),
        ], &[
            ("finds no change", "damaged 1 -", "bob none"),
            ("has missed a completed write", "damaged 1 -", ""),
            ("restores nothing", "damaged 1 -", ""),
        ]),
        _ => panic!("add the claims of {lesson}"),
    };
    [common, if has_rule { with } else { without }].concat()
}

/// `1>n2` is a hint for n2, and a node in parentheses is down.
fn summary(node: &NodeState) -> String {
    let value = match node.records.iter().find(|record| record.key == "x") {
        Some(record) if record.damaged => "damaged".to_owned(),
        Some(record) if record.value.is_some() => {
            record.value.iter().chain(&record.hint_for).cloned().collect::<Vec<_>>().join(">")
        }
        _ => node.floor.as_ref().map_or("-", |_| "floor").to_owned(),
    };
    if node.up { value } else { format!("({value})") }
}

fn check(trace: &Trace, claims: &[Claim]) {
    let sections: Vec<_> = trace.steps[1..].chunk_by(|_, next| next.note.is_none()).collect();
    assert_eq!(sections.len(), claims.len(), "{trace}");
    let mut numbers = 0..1;
    for (steps, &(words, values, responses)) in sections.into_iter().zip(claims) {
        numbers = numbers.end..numbers.end + steps.len();
        assert!(steps[0].note.as_ref().unwrap().en.contains(words), "{words}\n{trace}");
        let nodes: Vec<_> = steps.last().unwrap().nodes.iter().map(summary).collect();
        let ended =
            trace.operations.iter().filter(|operation| operation.returned.is_some_and(|step| numbers.contains(&step)));
        let ended: Vec<_> =
            ended.map(|operation| format!("{} {}", operation.client, operation.response.as_ref().unwrap())).collect();
        assert_eq!((&*nodes.join(" "), &*ended.join("; ")), (values, responses), "{words}\n{trace}");
    }
}

#[test]
fn every_note_is_true_with_all_rules() {
    for lesson in catalog().lessons {
        check(&trace(lesson.name, None), &claims(lesson.name, true));
    }
}

#[test]
fn every_note_is_true_without_the_rule() {
    for switch in Switch::ALL {
        let lesson = switch.rule().lesson.unwrap();
        check(&trace(lesson, Some(*switch)), &claims(lesson, false));
    }
}

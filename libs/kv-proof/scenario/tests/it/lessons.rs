//! The lessons against their transcripts. `UPDATE_GOLDEN=1 cargo test -p scenario lessons` records them again.

use std::fs;
use std::path::Path;

use scenario::{Switch, Trace, VerdictKind, catalog, run};

const CRATE: &str = env!("CARGO_MANIFEST_DIR");

pub(crate) fn trace(lesson: &str, without: Option<Switch>) -> Trace {
    let lesson = catalog().lessons.into_iter().find(|known| known.name == lesson);
    run(lesson.unwrap().script, without).unwrap()
}

fn assert_golden(name: &str, trace: &Trace) {
    let (file, actual) = (Path::new(CRATE).join(format!("tests/golden/{name}.txt")), trace.to_string());
    assert!(trace.stopped.is_none(), "{actual}\n{name}: {:?}", trace.stopped);
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&file, &actual).unwrap();
    }
    let expected = fs::read_to_string(&file).unwrap();
    for (found, expected) in actual.lines().zip(expected.lines()) {
        assert!(
            found == expected,
            "{actual}\n{name} differs from its transcript.\nexpected: {expected}\n   found: {found}"
        );
    }
    assert_eq!(actual.lines().count(), expected.lines().count(), "{name}");
}

#[test]
fn with_all_rules_each_lesson_is_linearizable_and_matches_its_transcript() {
    for lesson in catalog().lessons {
        let trace = trace(lesson.name, None);
        assert_eq!(trace.verdict.kind, VerdictKind::Linearizable, "{trace}");
        assert_golden(lesson.name, &trace);
    }
}

#[test]
fn without_its_rule_a_lesson_gives_a_wrong_response() {
    for &switch in Switch::ALL {
        let (rule, lesson) = (switch.rule().name, switch.rule().lesson.unwrap());
        let wrong = trace(lesson, Some(switch));
        assert_eq!(wrong.verdict.kind, VerdictKind::Violation, "{wrong}");
        assert_golden(&format!("{lesson}.without-{rule}"), &wrong);
        let missed = wrong.steps.iter().position(|step| step.rule_missed).unwrap();
        assert!(Some(missed) <= wrong.operations[wrong.verdict.operation.unwrap()].returned);

        // The next run on this thread has the rule again, and names it at the same step.
        let right = trace(lesson, None);
        assert_eq!(right.verdict.kind, VerdictKind::Linearizable);
        assert_eq!((right.steps[missed].rule, right.steps[missed].rule_missed), (Some(rule), false));
    }
}

#[test]
fn no_lesson_uses_a_word_before_the_lesson_that_explains_it() {
    for (word, first) in [
        ("hint", "spare"),
        ("reject", "last-write-wins"),
        ("copy back", "read-repair"),
        ("backs off", "lost-quorum"),
        ("unknown", "lost-quorum"),
        ("unavailable", "lost-quorum"),
        ("prepare", "racing-cas"),
        ("promise", "racing-cas"),
        ("fence", "fenced-lock"),
        ("tombstone", "deleted-key"),
        ("floor", "deleted-key"),
        ("abstain", "damaged-record"),
    ] {
        let uses = |name: &&str| {
            let switch = Switch::ALL.iter().copied().find(|switch| switch.rule().lesson == Some(name));
            [None, switch].iter().any(|without| trace(name, *without).to_string().contains(word))
        };
        assert_eq!(catalog().lessons.iter().map(|lesson| lesson.name).find(uses), Some(first), "{word}");
        assert!(
            trace(first, None).steps.iter().flat_map(|step| &step.note).any(|note| note.en.contains(word)),
            "{word}"
        );
    }
}

#[test]
fn the_notes_are_hidden_if_another_rule_changes_the_run() {
    for lesson in catalog().lessons {
        for switch in Switch::ALL.iter().filter(|switch| switch.rule().lesson != Some(lesson.name)) {
            let steps = trace(lesson.name, Some(*switch)).steps;
            let has_notes = steps[1..].iter().any(|step| step.note.is_some());
            assert_ne!(has_notes, steps.iter().any(|step| step.rule_missed), "{}", lesson.name);
        }
    }
}

/// Each line has a released lesson, the removed rule, and the message of each step.
#[test]
fn shared_links_find_the_steps_that_they_count() {
    for line in include_str!("../released-steps.txt").lines() {
        let words: Vec<_> = line.split(' ').collect();
        let lesson = catalog().lessons.into_iter().find(|lesson| lesson.name == words[0]).unwrap();
        let trace = run(lesson.first_edition.unwrap_or(lesson.script), words[1].parse().ok()).unwrap();
        let messages = trace.steps.iter().map(|step| step.message.map_or("-".to_owned(), |id| id.to_string()));
        assert_eq!(messages.collect::<Vec<_>>(), words[2..], "{line}");
    }
}

#[test]
fn each_rule_names_a_function_in_its_file() {
    for rule in catalog().rules {
        let source = fs::read_to_string(Path::new(CRATE).join("../../..").join(rule.file)).unwrap();
        let product = source.split("mod tests {").next().unwrap();
        assert!(product.contains(&format!("fn {}(", rule.function)), "{} has no {}", rule.file, rule.function);
        assert_eq!(rule.lesson.is_some(), rule.name.parse::<Switch>().is_ok());
    }
}

#[test]
fn each_lesson_is_translated_and_names_only_listed_rules() {
    let catalog = catalog();
    for lesson in &catalog.lessons {
        let count = |start: &str| lesson.script.lines().filter(|line| line.starts_with(start)).count();
        assert_eq!(
            count("it "),
            count("title ") + count("about ") + count("note ") + count("with note ") + count("without note "),
            "{}",
            lesson.name
        );
        for name in trace(lesson.name, None).steps.iter().filter_map(|step| step.rule) {
            assert!(catalog.rules.iter().any(|rule| rule.name == name), "{name}");
        }
    }
}

//! Finds the field or keyword that an unknown name stands for.

use api_common::nearest;

use crate::wording::suggestion;

/// What other workflow languages call a field, and its name here.
const SYNONYMS: &[(&str, &str)] = &[
    ("after", "depends_on"),
    ("dependencies", "depends_on"),
    ("needs", "depends_on"),
    ("requires", "depends_on"),
    ("if", "condition"),
    ("when", "condition"),
    ("filter", "condition"),
    ("compensation", "compensate"),
    ("rollback", "compensate"),
    ("undo", "compensate"),
    ("body", "parameters"),
    ("params", "parameters"),
    ("payload", "parameters"),
    ("query", "parameters"),
    ("retries", "retry"),
    ("attempts", "max_attempts"),
    ("interval", "every"),
    ("duration", "for"),
    ("loop", "for_each"),
    ("with_items", "for_each"),
    ("with_param", "for_each"),
    ("items", "for_each"),
    ("each", "for_each"),
    ("concurrency", "max_parallel"),
    ("concurrency_limit", "max_parallel"),
    ("max_concurrency", "max_parallel"),
    ("parallelism", "max_parallel"),
    ("tasks", "steps"),
    ("prompt", "question"),
    ("cron", "schedule"),
    ("time_zone", "timezone"),
    ("tz", "timezone"),
    ("correlation_id", "business_key"),
    ("draft", "status"),
    ("validate_only", "dry_run"),
    ("preview", "dry_run"),
    ("simulate", "dry_run"),
    ("optional", "required"),
    ("definition", "workflow_definition_id"),
    ("definition_id", "workflow_definition_id"),
    ("workflow_id", "workflow_definition_id"),
];

/// The same for keywords.
const KEYWORD_SYNONYMS: &[(&str, &str)] = &[
    ("http", "service_call"),
    ("call", "service_call"),
    ("sleep", "wait"),
    ("delay", "wait"),
    ("timer", "wait"),
    ("signal", "event_wait"),
    ("approval", "human_task"),
    ("manual", "human_task"),
    ("tz", "timezone"),
    ("zone", "timezone"),
    ("cron", "schedule"),
    ("child", "workflow"),
    ("subflow", "workflow"),
    ("sub_workflow", "workflow"),
    ("ignore", "continue"),
];

/// The one of `known` that an unknown name stands for.
fn meant<'a>(name: &str, known: &[&'a str], synonyms: &[(&str, &'a str)]) -> Option<&'a str> {
    let letters = |name: &str| name.replace(['_', '-'], "").to_lowercase();
    let written = letters(name);
    let mut synonyms = synonyms.iter().filter(|(_, own)| known.contains(own));
    let synonym = synonyms.find(|(other, _)| letters(other) == written);
    synonym.map(|(_, own)| *own).or_else(|| nearest(name, known))
}

/// The one of the `known` fields that an unknown name stands for, as a misspelling or as another product's word.
#[must_use]
pub fn meant_field<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    // `data` is a word of its own, not an abbreviation of `data_subject`.
    meant(name, known, SYNONYMS).filter(|_| name != "data")
}

/// The end of a message about an unknown keyword.
pub(super) fn keyword_hint(word: &str, known: &[&str]) -> String {
    if known.contains(&"service_call") && meant_field(word, &["for_each"]).is_some() {
        return "; a loop is a step with the field for_each".to_owned();
    }
    meant(word, known, KEYWORD_SYNONYMS).map_or_else(String::new, |meant| suggestion(meant, known))
}

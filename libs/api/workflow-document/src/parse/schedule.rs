//! Reads `schedule`.

use api_common::Finding;
use api_common::checks::is_line;
use clock::Timestamp;
use schedule::time_zone;
use workflow_api::document::{CRON_MAX, MissedTicks, Overlap};

use super::fields::Fields;
use super::findings::Result;
use super::names::check_schedule;
use crate::definition::{Schedule, Source};
use crate::inputs::Inputs;
use crate::wording::{quoted, shortened};

const DEFAULT_ZONE: &str = "UTC";
/// No name of a time zone is longer.
const ZONE_MAX: usize = 64;

/// `inputs` is what the document declares and reads. A schedule that is switched off is checked too, and yields `None`.
pub(super) fn parse(fields: &Fields<'_>, inputs: &Inputs) -> Result<Option<Box<Schedule>>> {
    check_schedule(fields);
    let times = times(fields);
    let zone = fields.string("timezone").and_then(|name| {
        let name = name.unwrap_or(DEFAULT_ZONE);
        let zone = is_line(name, ZONE_MAX).then(|| time_zone(name).ok()).flatten();
        let issue = || format!("{} is unknown; expected a name such as Europe/Rome", quoted(name));
        Ok((name, zone.ok_or_else(|| fields.invalid("timezone", issue()))?))
    });
    let missed = fields.choice("missed", MissedTicks::ALL, MissedTicks::name);
    let overlap = fields.choice("overlap", Overlap::ALL, Overlap::name);
    let input = fields.get("input").cloned().unwrap_or_default();
    if input.to_string().contains("${") {
        fields.warn("input", "is not filled in; steps read the time as workflow.scheduled_at");
    }
    let checked = inputs.check(input.clone());
    for error in &checked.errors {
        fields.reject(&error.field, issue(error));
    }
    for warning in &checked.warnings {
        fields.warn(&warning.field, issue(warning));
    }
    let is_enabled = is_enabled(fields);
    let (name, zone) = zone?;
    let schedule =
        Schedule { times: times?.in_zone(zone), timezone: name.to_owned(), input, missed: missed?, overlap: overlap? };
    Ok(is_enabled.then(|| Box::new(schedule)))
}

/// Any value was valid before the field existed, so a wrong one is only a warning.
fn is_enabled(fields: &Fields<'_>) -> bool {
    let Some(given) = fields.get("enabled") else {
        return true;
    };
    given.as_bool().unwrap_or_else(|| {
        let given = shortened(&given.to_string());
        fields.warn("enabled", format!("is {given}, which is ignored, so the schedule runs; expected true or false"));
        true
    })
}

fn times(fields: &Fields<'_>) -> Result<schedule::Schedule> {
    let pattern = fields.required("cron", "a pattern such as \"0 6 * * 1-5\"")?;
    if !is_line(pattern, CRON_MAX) {
        let issue = format!("{}; expected 1 to {CRON_MAX} characters in one line", quoted(pattern));
        return Err(fields.invalid("cron", issue));
    }
    let is_stored = fields.source() == Source::Stored;
    let times = if is_stored { schedule::Schedule::stored(pattern) } else { schedule::Schedule::new(pattern) };
    let times = times.map_err(|error| fields.invalid("cron", error))?;
    if !is_stored && times.next(Timestamp::EPOCH).is_none() {
        let issue = format!("{} never matches; expected a date that exists", quoted(pattern));
        return Err(fields.invalid("cron", issue));
    }
    for doubt in times.doubts() {
        fields.warn("cron", doubt);
    }
    Ok(times)
}

/// The message of a finding, without the name of its field.
fn issue(finding: &Finding) -> &str {
    let rest = finding.message.strip_prefix(&finding.field);
    rest.unwrap_or(&finding.message).trim_start_matches([':', ' '])
}

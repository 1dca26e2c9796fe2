//! The payloads that a receiver can expect. They show which masks, filters and templates miss their fields, and what a test should send.

use api_common::TenantId;
use distributor_api::rule::Rule;
use distributor_api::subscription::ReportType;
use distributor_api::{Creator, DestinationId};
use error::Result;
use expr::{Condition, Json, Path, Template};
use serde_json::Value;

use super::addresses;
use super::context::Context;
use crate::model::destinations::destination::Destination;
use crate::model::destinations::masked_fields::ROOT;
use crate::model::events::event::matches;
use crate::model::events::event_types::{self, Reach};
use crate::model::events::fields::{json_has, schema_has};
use crate::model::events::sample::{self, Trial};
use crate::model::routing::replacement::{left_out, warning};
use crate::model::routing::rule::ParsedRule;
use crate::model::tenants::caller::Caller;
use crate::store::{catalog, data_types, destinations, rules, subscriptions};

/// What reaches a destination.
struct Expected {
    /// The types that it subscribes to, with their schemas.
    types: Vec<(String, Value)>,
    /// It is also meant for submissions without a schema.
    is_open: bool,
    /// Those of the rules that may replace its payloads.
    templates: Vec<Json>,
}

impl Expected {
    fn load(cx: &mut Context<'_>, reader: Creator, destination: &Destination) -> Result<Self> {
        let Destination { owner, creator, .. } = destination;
        let rules = rules::enabled(cx.tx, owner)?;
        let patterns = patterns_of(destination, &rules);
        let is_wanted = |kind: &str| patterns.iter().any(|pattern| matches(pattern, kind));
        let mut types: Vec<(String, Value)> = event_types::visible_to(*creator)
            .filter(|each| matches!(each.reach, Reach::Published | Reach::PublishedToStaff) && is_wanted(each.name))
            .map(|each| (each.name.to_owned(), each.schema.clone().into()))
            .collect();
        let has_submissions = !creator.is_customer() && !reader.is_customer();
        if has_submissions {
            let registered = data_types::list(cx.tx, owner)?.into_iter();
            types.extend(registered.filter(|each| is_wanted(&each.name)).map(|each| (each.name, each.schema.into())));
        }
        let is_open = |pattern: &String| {
            (has_submissions && pattern.starts_with('*')) || !types.iter().any(|(kind, _)| matches(pattern, kind))
        };
        Ok(Self {
            is_open: patterns.is_empty() || patterns.iter().any(is_open),
            templates: rules.iter().filter_map(|parsed| template_for(&parsed.rule, &patterns)).cloned().collect(),
            types,
        })
    }
}

/// The events that a destination subscribes to, and those that rules send to it.
fn patterns_of(destination: &Destination, rules: &[ParsedRule]) -> Vec<String> {
    let (rules, mut patterns) = (rules.iter().map(|parsed| &parsed.rule), destination.events.0.clone());
    for rule in rules.filter(|rule| rule.actions.destinations.contains(&destination.name)) {
        patterns.extend_from_slice(&rule.conditions.events);
        patterns.extend(rule.conditions.events.is_empty().then(|| "*".to_owned()));
    }
    patterns
}

/// What the destination's template reads, if it has one.
fn read_by_template(destination: &Destination) -> Option<Vec<Path>> {
    Some(Template::stored(destination.transform.as_ref()?.template.as_ref()?).paths())
}

/// A rule's template, if it may apply to events with these patterns.
fn template_for<'a>(rule: &'a Rule, patterns: &[String]) -> Option<&'a Json> {
    let template = rule.actions.template.as_ref().filter(|_| rule.enabled && !rule.actions.drop)?;
    let own = &rule.conditions.events;
    let select = |patterns: &[String], kind: &str| patterns.iter().any(|pattern| matches(pattern, kind));
    let built_in = event_types::built_in().iter().map(|each| each.name);
    let mut kinds = patterns.iter().chain(own).map(String::as_str).chain(built_in);
    kinds.any(|kind| select(patterns, kind) && (own.is_empty() || select(own, kind))).then_some(template)
}

/// A warning for each field that a rule's template takes from the filter or template `field`.
fn defeats(rule: &Rule, reader: Creator, field: &str, read: &[Path], patterns: &[String]) -> Vec<String> {
    let paths = template_for(rule, patterns).map(|template| left_out(read, template));
    let rule = if reader.is_customer() { "a rule".to_owned() } else { format!("the rule {:?}", rule.name) };
    paths.iter().flatten().map(|path| warning(field, path, &rule)).collect()
}

/// Warns of the filters and templates that this rule's template defeats.
pub(crate) fn warnings_of_rule(cx: &mut Context<'_>, owner: &TenantId, rule: &Rule) -> Result<Vec<String>> {
    let mut warnings = Vec::new();
    if rule.actions.template.is_none() {
        return Ok(warnings);
    }
    for known in destinations::subscribers(cx.tx, owner)? {
        if let Some(filter) = &known.event_filter {
            let field = format!("actions.template: the filter of the destination {:?}", known.name);
            let read = Condition::stored(filter).paths();
            warnings.extend(defeats(rule, Creator::Staff, &field, &read, &known.events));
        }
    }
    let rules = rules::enabled(cx.tx, owner)?;
    for known in destinations::with_transform(cx.tx, owner)? {
        if let Some(read) = read_by_template(&known) {
            let field = format!("actions.template: the template of the destination {:?}", known.name);
            let patterns = patterns_of(&known, &rules);
            warnings.extend(defeats(rule, Creator::Staff, &field, &read, &patterns));
        }
    }
    for listener in subscriptions::listeners(cx.tx, cx.vault, owner)? {
        let spec = &listener.stored.spec;
        if let Some(when) = &spec.filters.when {
            let field = format!("actions.template: the filter of the subscription {:?}", spec.subscription_id);
            let read = Condition::stored(when).paths();
            warnings.extend(defeats(rule, Creator::Staff, &field, &read, &spec.filters.events));
        }
    }
    Ok(warnings)
}

/// Warns of a filter or template that a rule's template defeats, of masks that cannot match, and of unsuitable subscriptions.
pub(crate) fn warnings_of_destination(
    cx: &mut Context<'_>,
    reader: Creator,
    destination: &Destination,
) -> Result<Vec<String>> {
    let mut warnings = addresses::warnings_of_destination(cx, reader, destination)?;
    let rules = rules::enabled(cx.tx, &destination.owner)?;
    if let Some(filter) = &destination.event_filter {
        let read = Condition::stored(filter).paths();
        for parsed in &rules {
            warnings.extend(defeats(&parsed.rule, reader, "filter", &read, &destination.events));
        }
    }
    if let Some(read) = read_by_template(destination) {
        let (field, patterns) = ("transform_config.template", patterns_of(destination, &rules));
        for parsed in &rules {
            warnings.extend(defeats(&parsed.rule, reader, field, &read, &patterns));
        }
    }
    let Some(transform) = &destination.transform else {
        return Ok(warnings);
    };
    let Expected { types, is_open, templates } = Expected::load(cx, reader, destination)?;
    // Any subscription can send its reports there.
    let reports: Vec<Value> = event_types::built_in()
        .iter()
        .filter(|each| each.reach == Reach::Report && each.name != ReportType::Generated.name())
        .map(|each| each.schema.clone().into())
        .collect();
    for mask in &transform.masked_fields {
        let path = mask.strip_prefix(ROOT).unwrap_or(mask);
        let may_match = is_open
            || types.iter().any(|(_, schema)| schema_has(schema, path))
            || templates.iter().any(|template| json_has(template, path))
            || (!path.starts_with('*') && reports.iter().any(|schema| schema_has(schema, path)));
        if !may_match {
            warnings.push(format!(
                "transform_config.masked_fields: {mask} matches no field of the destination's events; GET /event-types lists their fields"
            ));
        }
    }
    Ok(warnings)
}

/// A payload that suits the destination's masks, template and field mapping. None if it has none of them.
pub(crate) fn sample_for(cx: &mut Context<'_>, caller: &Caller, id: &DestinationId) -> Result<Option<Value>> {
    let destination = catalog::destination(cx.tx, caller.creator, &caller.tenant, id)?;
    if destination.transform.is_none() && destination.field_mapping.is_empty() {
        return Ok(None);
    }
    let expected = Expected::load(cx, caller.creator, &destination)?;
    let template = destination.transform.and_then(|transform| transform.0.template);
    if template.is_none() && expected.types.is_empty() {
        return Ok(None);
    }
    let mut trial = Trial::new(template.unwrap_or(Json::Null), cx.now);
    let mut samples = expected.types.iter().map(|(kind, schema)| sample::of_type(kind, schema, cx.now));
    let suitable = samples.clone().find(|sample| trial.failures(sample) == 0);
    // Where all types are known, a template that suits none of them has a fault, which the test must show.
    let guess = || (expected.is_open || !expected.templates.is_empty()).then(|| trial.guess());
    Ok(suitable.or_else(guess).or_else(|| samples.next()))
}

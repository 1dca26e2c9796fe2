//! The event types that DroneDispatch itself sends. Their schemas are derived from the types that write their payloads.

use std::sync::LazyLock;

use clock::Timestamp;
use distributor_api::Creator;
use distributor_api::distribution::{BatchDetails, DistributionDetails};
use distributor_api::event_type::{DataType, EventType, EventTypeSource};
use distributor_api::health::DestinationNotice;
use distributor_api::subscription::ReportType;
use domain::alert::Alert;
use domain::delivery::Delivery;
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value};
use workflow_api::events::Notification;
use workflow_api::progress::{ProgressData, ProgressType};

use super::event::REPORT_DISTRIBUTED;
use crate::model::reports::report::{Audit, Missed, Performance, Report, ReportDistributed, Risks, Steps};
use crate::model::reports::report_file::Description;

type Schema = Map<String, Value>;
/// The name and description of each type in a group.
type Described = [(&'static str, &'static str)];

const ORDERS: &Described = &[
    ("delivery_pending", "An order waits for a drone: it is new, or has lost its drone"),
    ("delivery_assigned", "A drone has taken an order"),
    ("delivery_in_flight", "The drone flies to the parcel"),
    ("delivery_picked_up", "The parcel is on board"),
    ("delivery_completed", "The parcel has arrived"),
    ("delivery_cancelled", "An order was cancelled"),
    ("delivery_failed", "An order has failed; `reason` says why"),
];
const DESTINATIONS: &Described = &[
    ("destination_failing", "Messages to a destination keep failing"),
    ("destination_recovered", "A message has arrived at a failing destination again"),
    ("destination_disabled", "A destination was switched off"),
];
const ALERTS: &Described = &[
    ("alert_fleet_silent", "No drone reports any more"),
    ("alert_drone_in_no_fly_zone", "A drone is inside a no-fly zone"),
    ("alert_parcel_lost", "A parcel was lost with its drone"),
    ("alert_drone_lost", "A drone has stopped reporting"),
    ("alert_drone_stranded", "A drone is stranded"),
    ("alert_drone_outside_area", "A drone has left the city's area"),
    ("alert_mission_interrupted", "A drone cannot go on safely"),
    ("alert_order_late", "A critical order misses its deadline"),
    ("alert_ended", "The alert with this `id` has ended"),
];
const WORKFLOWS: &Described = &[
    ("workflow_completed", "A workflow has completed"),
    ("workflow_failed", "A workflow has failed"),
    ("workflow_cancelled", "A workflow was cancelled"),
    ("workflow_approval", "A step waits for a person's approval"),
    ("workflow_needs_decision", "A step cannot go on until a person retries or skips it"),
];

/// How the messages of a type find their receivers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// By patterns.
    Published,
    /// By patterns, but never those of customers.
    PublishedToStaff,
    /// By subscriptions. Patterns select them only in streams.
    Report,
    /// It has one receiver, which a request has named.
    Addressed,
    /// Likewise, and only staff can send that request.
    AddressedByStaff,
}

#[derive(Debug)]
pub(crate) struct BuiltIn {
    pub(crate) name: &'static str,
    description: &'static str,
    pub(crate) reach: Reach,
    pub(crate) schema: Schema,
}

/// A message as receivers of webhooks get it.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "`webhook` joins the stored JSON, so this is only described")]
struct Envelope {
    /// The name of its event type.
    r#type: String,
    /// When it happened, in whole seconds.
    timestamp: Timestamp,
    /// The same time in Unix milliseconds.
    timestamp_ms: i64,
    /// Rises with each event of an order. Other messages have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32")]
    sequence: Option<u32>,
    /// As the event type's `schema` describes it.
    data: Value,
}

/// What a report type can hold.
#[derive(JsonSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "it is only described")]
enum ReportOrFile<C> {
    Generated(Report<C>),
    Submitted(Description),
}

#[derive(JsonSchema)]
#[expect(dead_code, reason = "it is only described")]
struct Test {
    message: String,
}

/// The schema of what a `T` writes.
fn written<T: JsonSchema>() -> Schema {
    derive::<T>(SchemaSettings::draft2020_12().for_serialize())
}

/// The schema of what can be read as a `T`. Records are passed on as they are in the KV, and older ones lack newer fields.
fn read<T: JsonSchema>() -> Schema {
    derive::<T>(SchemaSettings::draft2020_12().for_deserialize())
}

fn derive<T: JsonSchema>(settings: SchemaSettings) -> Schema {
    let mut schema = settings.into_generator().into_root_schema_for::<T>();
    std::mem::take(schema.ensure_object())
}

/// The schema of a distribution's status, without the sender's notes.
fn callback_schema() -> Schema {
    let mut schema = written::<DistributionDetails>();
    for (group, names) in [("properties", &["submitted_id", "portfolio_id", "metadata"][..]), ("$defs", &["Metadata"])]
    {
        if let Some(Value::Object(group)) = schema.get_mut(group) {
            group.retain(|name, _| !names.contains(&name.as_str()));
        }
    }
    schema
}

fn report(kind: ReportType) -> (&'static str, Schema) {
    match kind {
        ReportType::Performance => {
            ("How many orders there were, and how long they took", written::<ReportOrFile<Performance>>())
        }
        ReportType::Risk => ("Orders that failed, were cancelled or came late", written::<ReportOrFile<Risks>>()),
        ReportType::Compliance => ("The audit log", written::<ReportOrFile<Audit>>()),
        ReportType::Alert => ("The objectives that are missed", written::<ReportOrFile<Missed>>()),
        ReportType::Collected => ("What happened to orders, step by step", written::<ReportOrFile<Steps>>()),
        ReportType::Generated => ("What a program submits: any JSON, or the description of a file", written::<Value>()),
    }
}

pub(crate) fn built_in() -> &'static [BuiltIn] {
    static ALL: LazyLock<Vec<BuiltIn>> = LazyLock::new(|| {
        let mut all = Vec::new();
        let mut add = |types: &Described, reach, schema: Schema| {
            all.extend(types.iter().map(|&(name, description)| BuiltIn {
                name,
                description,
                reach,
                schema: schema.clone(),
            }));
        };
        add(ORDERS, Reach::Published, read::<Delivery>());
        add(DESTINATIONS, Reach::Published, written::<DestinationNotice>());
        add(ALERTS, Reach::PublishedToStaff, read::<Alert>());
        add(WORKFLOWS, Reach::PublishedToStaff, written::<Notification>());
        let progress = ProgressType::ALL.map(|kind| (kind.name(), kind.description()));
        add(&progress, Reach::PublishedToStaff, written::<ProgressData>());
        for &kind in ReportType::ALL {
            let (description, schema) = report(kind);
            add(&[(kind.name(), description)], Reach::Report, schema);
        }
        let distributed = (REPORT_DISTRIBUTED, "A report has reached all channels of its subscription");
        add(&[distributed], Reach::Published, written::<ReportDistributed<'_>>());
        let ended = ("distribution.completed", "A distribution has ended; sent to its `callback_url`");
        add(&[ended], Reach::AddressedByStaff, callback_schema());
        let ended = ("batch.completed", "A batch has ended; sent to its `callback_url`");
        add(&[ended], Reach::AddressedByStaff, written::<BatchDetails>());
        add(&[("test", "Somebody has tested the destination")], Reach::Addressed, written::<Test>());
        all
    });
    &ALL
}

/// The types of an order's steps.
pub(crate) fn order_events() -> impl Iterator<Item = &'static str> {
    ORDERS.iter().map(|(name, _)| *name)
}

pub(crate) fn visible_to(reader: Creator) -> impl Iterator<Item = &'static BuiltIn> {
    let is_for_staff = |reach| matches!(reach, Reach::PublishedToStaff | Reach::AddressedByStaff);
    built_in().iter().filter(move |each| !(reader.is_customer() && is_for_staff(each.reach)))
}

pub(crate) fn envelope_schema() -> Schema {
    read::<Envelope>()
}

impl From<&BuiltIn> for EventType {
    fn from(built_in: &BuiltIn) -> Self {
        Self {
            name: built_in.name.to_owned(),
            description: built_in.description.to_owned(),
            source: EventTypeSource::BuiltIn,
            schema: built_in.schema.clone(),
        }
    }
}

pub(crate) fn registered(data_type: DataType) -> EventType {
    EventType {
        name: data_type.name,
        description: data_type.description,
        source: EventTypeSource::Registered,
        schema: data_type.schema,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::events::generation::ADDED;

    #[test]
    fn each_added_type_is_in_the_catalogue_for_those_who_receive_it() {
        for family in &ADDED {
            for name in family.names {
                let is_listed = |reader| visible_to(reader).any(|each| each.name == *name);
                assert!(is_listed(Creator::Staff), "{name}");
                assert_eq!(is_listed(Creator::Customer), !family.is_for_staff, "{name}");
            }
        }
    }
}

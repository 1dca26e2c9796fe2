//! The CSV of a message that has no table of orders.

use std::collections::{BTreeMap, BTreeSet};

use distributor_api::subscription::ReportType;
use expr::Json;

use crate::channels::message::{Message, data_of};
use crate::channels::readable::{flatten, lines};
use crate::model::messages::presentation::{Presentation, Source};
use crate::model::reports::local_time::with_offset;
use crate::model::reports::report::{Audit, AuditLine, Missed};
use crate::model::reports::spreadsheet::{Spreadsheet, as_text};

/// Most cells. Rows that share no field would make a table of rows times rows.
const CELLS_MAX: usize = 1_000_000;

pub(super) fn render(message: &Message) -> Vec<u8> {
    let presentation = message.presented.as_ref().map(|presented| &presented.presentation);
    let generated = presentation.filter(|presentation| presentation.source == Source::Report);
    let sheet = generated.and_then(|presentation| match ReportType::from_name(&message.kind)? {
        ReportType::Alert => data_of(message).map(objectives),
        ReportType::Compliance => data_of(message).map(|report| audit(report, presentation)),
        _ => None,
    });
    let marked = presentation.filter(|presentation| presentation.is_for_spreadsheets).and_then(|_| {
        let mut body = message.body.parse().ok()?;
        mark_texts(&mut body);
        Some(body.to_string())
    });
    let body = marked.as_ref().unwrap_or(&message.body);
    sheet.or_else(|| records(body)).unwrap_or_else(|| values(body)).into_bytes()
}

fn mark_texts(value: &mut Json) {
    match value {
        Json::Object(fields) => fields.values_mut().for_each(mark_texts),
        Json::Array(items) => items.iter_mut().for_each(mark_texts),
        Json::String(text) => *text = as_text(text, true),
        _ => {}
    }
}

fn objectives(report: Missed) -> Spreadsheet {
    let mut sheet = Spreadsheet::new(["objective", "orders", "good_percent", "target_percent", "verdict"]);
    for objective in report.missed {
        let good = objective.good_percent.map(|percent| percent.to_string());
        let (orders, target) = (objective.orders.to_string(), objective.target_percent.to_string());
        sheet.add([objective.name, orders, good.unwrap_or_default(), target, objective.verdict]);
    }
    sheet
}

fn audit(report: Audit, presentation: &Presentation) -> Spreadsheet {
    let (zone, text) = (&presentation.zone(), |text: &str| as_text(text, presentation.is_for_spreadsheets));
    let mut sheet = Spreadsheet::new(["at", "action", "resource_type", "resource_id", "details", "tenant"]);
    for AuditLine { entry, tenant } in report.entries {
        let (at, details) = (with_offset(entry.at, zone), entry.details.to_string());
        sheet.add([
            at,
            entry.action,
            entry.resource_type,
            text(&entry.resource_id),
            details,
            text(&tenant.unwrap_or_default()),
        ]);
    }
    sheet
}

/// One row for the payload, such as an order, or one for each item if it is a list. Columns are the paths of the values.
fn records(body: &str) -> Option<Spreadsheet> {
    let items = match body.parse::<Json>().ok()?.as_object_mut()?.remove("data")? {
        Json::Array(items) => items,
        data => vec![data],
    };
    let record = |item: &Json| -> BTreeMap<String, String> {
        let mut values = Vec::new();
        flatten(&mut values, "data".to_owned(), item);
        let column = |path: String| path.strip_prefix("data.").unwrap_or(&path).to_owned();
        values.into_iter().map(|(path, value)| (column(path), value)).collect()
    };
    let records: Vec<_> = items.iter().map(record).collect();
    let columns: BTreeSet<&String> = records.iter().flat_map(BTreeMap::keys).collect();
    if columns.is_empty() || columns.len().saturating_mul(records.len()) > CELLS_MAX {
        return None;
    }
    let mut sheet = Spreadsheet::new(&columns);
    for record in &records {
        sheet.add(columns.iter().map(|column| record.get(*column).map_or("", String::as_str)));
    }
    Some(sheet)
}

/// One row for each value.
fn values(body: &str) -> Spreadsheet {
    let mut sheet = Spreadsheet::new(["field", "value"]);
    for (name, value) in lines(body) {
        sheet.add([name, value]);
    }
    sheet
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_item_of_a_list_is_a_row() {
        let body = r#"{"data":[{"id":1,"to":{"city":"Forlì"}},{"id":1.10,"=note":"=1"}]}"#;
        let csv = String::from_utf8(records(body).unwrap().into_bytes()).unwrap();
        assert_eq!(csv, "\u{feff}'=note,id,to.city\r\n,1,Forlì\r\n'=1,1.10,\r\n");
    }
}

//! What the modules of all formats share: the features so far, their limits, and their names.

use std::collections::BTreeSet;
use std::fmt::Display;

use domain::chargers::MAX_CHARGER_SLOTS;
use domain::city::{Charger, NAME_MAX_CHARS};
use domain::geo::Point;

use super::geometry::Budget;
use super::json::{Node, Object};
use crate::FEATURES_MAX;
use crate::error::{Error, Reason};
use crate::found::{Document, Found, Role, Station, Surface};
use crate::place::Place;
use crate::report::NoteKind;

/// Most languages of a name.
const LANGUAGES_MAX: usize = 200;

/// Most names of ignored properties that are remembered, in order to report each once.
const IGNORED_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct Reader {
    pub(super) found: Found,
    pub(super) budget: Budget,
    features: usize,
    ignored: BTreeSet<String>,
}

impl Reader {
    pub(super) fn begin_document(&mut self, document: Document) -> Result<(), Reason> {
        self.found.documents.push(document);
        within("documents", self.found.documents.len())
    }

    /// The document that is being read.
    pub(super) fn document(&self) -> &Document {
        self.found
            .documents
            .last()
            .expect("features are read within a document")
    }

    /// Whether that document is not declared to hold something else.
    pub(super) fn may_hold(&self, role: Role) -> bool {
        self.document().declared.is_none_or(|declared| declared == role)
    }

    /// Checks that the files which are declared to hold the area or chargers have any. Otherwise those would be guessed or kept.
    pub(super) fn check_declared(&self) -> Result<(), Error> {
        let found = &self.found;
        let declared = |role: Role| found.documents.iter().find(|document| document.declared == Some(role));
        let mut surfaces = found
            .surfaces
            .iter()
            .chain(found.broken.iter().map(|broken| &broken.extent));
        let has_area = found.settings.bounds.is_some() || surfaces.any(|part| part.role == Some(Role::Area));
        let has_chargers = !found.chargers.is_empty() || found.settings.lists_chargers;
        let (file, got, expected) = if let Some(file) = declared(Role::Area).filter(|_| !has_area) {
            (
                file,
                "area",
                "a polygon that is not a no-fly zone; give zones as --zones, and points as --chargers",
            )
        } else if let Some(file) = declared(Role::Charger).filter(|_| !has_chargers) {
            (file, "chargers", "a point; give polygons as --area or --zones")
        } else {
            return Ok(());
        };
        let (field, got) = (
            "role".to_owned(),
            format!("\"{got}\" (--{got}), but the file has no {got}"),
        );
        Err(Reason::Value { field, got, expected }.at(&file.place))
    }

    /// Counts a feature, and returns its place with the name among its `properties`.
    pub(super) fn begin_feature(&mut self, place: Place, properties: &Object<'_>) -> Result<Place, Error> {
        self.features += 1;
        within("features", self.features).map_err(|reason| reason.at(&place))?;
        let mut names = ["name", "title", "label", "identifier"].into_iter();
        let name = names.find_map(|key| name_of(&properties.get(key)?));
        let is_long = name.as_ref().is_some_and(|name| name.chars().count() > NAME_MAX_CHARS);
        let place = place.named(name.map(|name| name.chars().take(NAME_MAX_CHARS).collect()));
        if is_long {
            self.found.notes.add(NoteKind::NameShortened, &place);
        }
        Ok(place)
    }

    pub(super) fn add_surface(&mut self, surface: Surface) {
        let document = self.found.documents.len() - 1;
        self.found.surfaces.push(Surface { document, ..surface });
    }

    pub(super) fn add_markers(&mut self, place: &Place, points: &[Point]) {
        self.found.markers.push((place.clone(), points.to_vec()));
    }

    pub(super) fn add_charger(
        &mut self,
        place: &Place,
        pos: Point,
        slots: Option<&Node<'_>>,
        is_assumed: bool,
    ) -> Result<(), Reason> {
        let charger = Charger {
            name: place.name.clone(),
            pos,
            slots: slots.map(slots_of).transpose()?,
        };
        self.found.chargers.push(Station {
            place: place.clone(),
            document: self.found.documents.len() - 1,
            charger,
            is_assumed,
        });
        within("chargers", self.found.chargers.len())
    }

    pub(super) fn note(&mut self, kind: NoteKind, place: &Place, detail: impl Display) {
        self.found.notes.add(kind, format_args!("{place}: {detail}"));
    }

    /// Reports the members of `object` that are not `known`. A misspelling of one that is `vital` is an error.
    pub(super) fn check_members(
        &mut self,
        object: &Object<'_>,
        known: &[&'static str],
        vital: &[&str],
        place: &Place,
    ) -> Result<(), Reason> {
        for (got, meant) in object.unknown(known) {
            match meant {
                Some(meant) if vital.contains(&meant) => return Err(Reason::Misspelt { got, meant }),
                Some(meant) => self.note(NoteKind::Misspelt, place, Reason::Misspelt { got, meant }),
                None if self.ignored.len() < IGNORED_MAX => drop(self.ignored.insert(got)),
                None => {}
            }
        }
        Ok(())
    }

    /// What was found in `files`, or why that is nothing.
    pub(super) fn finish(self, files: &Place) -> Result<Found, Error> {
        let mut found = self.found;
        for name in self.ignored {
            found.notes.add(NoteKind::PropertyIgnored, name);
        }
        let settings = &found.settings;
        let says = [
            !found.surfaces.is_empty() || settings.lists_zones,
            !found.chargers.is_empty() || settings.lists_chargers,
            settings.name.is_some() || settings.bounds.is_some() || !settings.except.is_empty(),
            settings.ceiling.is_some() || settings.stay_in_area.is_some() || settings.is_edit(),
            !found.broken.is_empty(),
            settings.rows.is_some() || settings.cols.is_some(),
        ];
        if says.contains(&true) {
            return Ok(found);
        }
        if let Some((place, _)) = found.markers.first() {
            let expected = "the radius of this zone in metres, or the file given as --chargers";
            let (field, got) = ("properties.radius".to_owned(), "missing".to_owned());
            return Err(Reason::Value { field, got, expected }.at(place));
        }
        if self.features == 0 {
            return Err(Reason::Nothing.at(files));
        }
        let reason = Reason::Value {
            field: "geometry".to_owned(),
            got: format!("unusable in every feature ({})", found.notes.omissions()),
            expected: "a polygon for the area or a zone, or a point for a charger",
        };
        Err(reason.at(files))
    }
}

fn within(what: &'static str, count: usize) -> Result<(), Reason> {
    let max = FEATURES_MAX;
    if count <= max {
        Ok(())
    } else {
        Err(Reason::Limit { what, max })
    }
}

/// A plain name, or one in several languages. Exports of tables write the latter as JSON within a string.
fn name_of(node: &Node<'_>) -> Option<String> {
    let Some(name) = node.text() else {
        return translated(node);
    };
    let within = serde_json::from_str(&name)
        .ok()
        .and_then(|raw| translated(&Node::new(raw)));
    within.or(Some(name)).filter(|name| !name.is_empty())
}

/// The English name, or else the first.
fn translated(node: &Node<'_>) -> Option<String> {
    let mut names = Vec::new();
    for entry in node.one_or_more("languages", LANGUAGES_MAX).ok()? {
        let entry = entry.object().unwrap_or_default();
        match entry.text("text") {
            Some(text) => names.push((entry.text("lang").unwrap_or_default(), text)),
            None => names.extend(entry.translations()),
        }
    }
    names
        .into_iter()
        .min_by_key(|(lang, _)| !lang.starts_with("en"))
        .map(|(_, name)| name)
}

fn slots_of(node: &Node<'_>) -> Result<u32, Reason> {
    // Through a float, because QGIS writes 4.0.
    let slots = node.number(SLOTS)?.to_string().parse().ok();
    let slots = slots.filter(|slots| *slots <= MAX_CHARGER_SLOTS);
    slots.ok_or_else(|| node.wrong(SLOTS))
}

const SLOTS: &str = "a whole number from 1 to 10000, or 0 for any number";
const _: () = assert!(MAX_CHARGER_SLOTS == 10_000, "SLOTS states this limit");

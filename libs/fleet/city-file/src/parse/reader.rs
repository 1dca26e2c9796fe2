//! The state that the parsers of all formats share: the features so far, their limits, and their names.

use std::collections::BTreeSet;
use std::fmt::Display;

use domain::chargers::MAX_CHARGER_SLOTS;
use domain::city::{Charger, NAME_MAX_CHARS};
use domain::geo::Point;

use super::geometry::CornerBudget;
use super::json::{Node, Object};
use crate::FEATURES_MAX;
use crate::error::{Error, Reason};
use crate::parsed::{ChargerCandidate, Document, Parsed, Role, Surface};
use crate::place::Place;
use crate::report::NoteKind;

/// Maximum number of languages of a name.
const LANGUAGES_MAX: usize = 200;

/// Maximum number of names of ignored properties remembered, in order to report each once.
const IGNORED_MAX: usize = 1_000;

#[derive(Debug, Default)]
pub(super) struct Reader {
    pub(super) parsed: Parsed,
    pub(super) budget: CornerBudget,
    features: usize,
    ignored: BTreeSet<String>,
}

impl Reader {
    pub(super) fn begin_document(&mut self, document: Document) -> Result<(), Reason> {
        self.parsed.documents.push(document);
        check_count("documents", self.parsed.documents.len())
    }

    /// The document that is being read.
    pub(super) fn document(&self) -> &Document {
        self.parsed.documents.last().expect("features are read within a document")
    }

    /// Whether that document is not declared to hold something else.
    pub(super) fn may_hold(&self, role: Role) -> bool {
        self.document().declared.is_none_or(|declared| declared == role)
    }

    /// Checks that the files which are declared to hold the area or chargers have any. Otherwise those would be guessed or kept.
    pub(super) fn check_declared(&self) -> Result<(), Error> {
        let parsed = &self.parsed;
        let declared = |role: Role| parsed.documents.iter().find(|document| document.declared == Some(role));
        let mut surfaces = parsed.surfaces.iter().chain(parsed.broken.iter().map(|broken| &broken.extent));
        let has_area = parsed.settings.bounds.is_some() || surfaces.any(|part| part.role == Some(Role::Area));
        let has_chargers = !parsed.chargers.is_empty() || parsed.settings.lists_chargers;
        let (file, got, expected) = if let Some(file) = declared(Role::Area).filter(|_| !has_area) {
            (file, "area", "a polygon that is not a no-fly zone; give zones as --zones, and points as --chargers")
        } else if let Some(file) = declared(Role::Charger).filter(|_| !has_chargers) {
            (file, "chargers", "a point; give polygons as --area or --zones")
        } else {
            return Ok(());
        };
        let (field, got) = ("role".to_owned(), format!("\"{got}\" (--{got}), but the file has no {got}"));
        Err(Reason::Value { field, got, expected }.at(&file.place))
    }

    /// Counts a feature, and returns its place with the name among its `properties`.
    pub(super) fn begin_feature(&mut self, place: Place, properties: &Object<'_>) -> Result<Place, Error> {
        self.features += 1;
        check_count("features", self.features).map_err(|reason| reason.at(&place))?;
        let mut names = ["name", "title", "label", "identifier"].into_iter();
        let name = names.find_map(|key| name_of(&properties.get(key)?));
        let is_long = name.as_ref().is_some_and(|name| name.chars().count() > NAME_MAX_CHARS);
        let place = place.named(name.map(|name| name.chars().take(NAME_MAX_CHARS).collect()));
        if is_long {
            self.parsed.notes.add(NoteKind::NameShortened, &place);
        }
        Ok(place)
    }

    pub(super) fn add_surface(&mut self, surface: Surface) {
        let document = self.parsed.documents.len() - 1;
        self.parsed.surfaces.push(Surface { document, ..surface });
    }

    pub(super) fn add_charger(
        &mut self,
        place: &Place,
        pos: Point,
        slots: Option<&Node<'_>>,
        is_assumed: bool,
    ) -> Result<(), Reason> {
        let charger = Charger { name: place.name.clone(), pos, slots: slots.map(slots_of).transpose()? };
        self.parsed.chargers.push(ChargerCandidate {
            place: place.clone(),
            document: self.parsed.documents.len() - 1,
            charger,
            is_assumed,
        });
        check_count("chargers", self.parsed.chargers.len())
    }

    pub(super) fn note(&mut self, kind: NoteKind, place: &Place, detail: impl Display) {
        self.parsed.notes.add(kind, format_args!("{place}: {detail}"));
    }

    /// Reports the members of `object` that are not `known`. A misspelling of one that is `essential` is an error.
    pub(super) fn check_members(
        &mut self,
        object: &Object<'_>,
        known: &[&'static str],
        essential: &[&str],
        place: &Place,
    ) -> Result<(), Reason> {
        for (got, meant) in object.unknown(known) {
            match meant {
                Some(meant) if essential.contains(&meant) => return Err(Reason::Misspelt { got, meant }),
                Some(meant) => self.note(NoteKind::Misspelt, place, Reason::Misspelt { got, meant }),
                None if self.ignored.len() < IGNORED_MAX => drop(self.ignored.insert(got)),
                None => {}
            }
        }
        Ok(())
    }

    /// The parsed content of `files`; an error if none of it is usable.
    pub(super) fn finish(self, files: &Place) -> Result<Parsed, Error> {
        let mut parsed = self.parsed;
        for name in self.ignored {
            parsed.notes.add(NoteKind::PropertyIgnored, name);
        }
        let settings = &parsed.settings;
        let has_content = [
            !parsed.surfaces.is_empty() || settings.lists_zones,
            !parsed.chargers.is_empty() || settings.lists_chargers,
            settings.name.is_some() || settings.bounds.is_some() || !settings.except.is_empty(),
            settings.ceiling.is_some() || settings.stay_in_area.is_some() || settings.is_edit(),
            !parsed.broken.is_empty(),
            settings.rows.is_some() || settings.cols.is_some(),
        ];
        if has_content.contains(&true) {
            return Ok(parsed);
        }
        if self.features == 0 {
            return Err(Reason::Nothing.at(files));
        }
        let reason = Reason::Value {
            field: "geometry".to_owned(),
            got: format!("unusable in every feature ({})", parsed.notes.omissions()),
            expected: "a polygon for the area or a zone, or a point for a charger",
        };
        Err(reason.at(files))
    }
}

fn check_count(what: &'static str, count: usize) -> Result<(), Reason> {
    let max = FEATURES_MAX;
    if count <= max { Ok(()) } else { Err(Reason::Limit { what, max }) }
}

/// A plain name, or one in several languages. Exports of tables write the latter as JSON within a string.
fn name_of(node: &Node<'_>) -> Option<String> {
    let Some(name) = node.text() else {
        return translated(node);
    };
    let within = serde_json::from_str(&name).ok().and_then(|raw| translated(&Node::new(raw)));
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
    names.into_iter().min_by_key(|(lang, _)| !lang.starts_with("en")).map(|(_, name)| name)
}

fn slots_of(node: &Node<'_>) -> Result<u32, Reason> {
    // Through a float, because QGIS writes 4.0.
    let slots = node.number(SLOTS)?.to_string().parse().ok();
    let slots = slots.filter(|slots| *slots <= MAX_CHARGER_SLOTS);
    slots.ok_or_else(|| node.invalid(SLOTS))
}

const SLOTS: &str = "a whole number from 1 to 10000, or 0 for any number";
const _: () = assert!(MAX_CHARGER_SLOTS == 10_000, "SLOTS states this limit");

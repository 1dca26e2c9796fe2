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
use crate::found::{Document, Found, Surface};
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

    /// Whether the name of the present document says that it holds no-fly zones.
    pub(super) fn is_in_no_fly_file(&self) -> bool {
        self.found.documents.last().is_some_and(|document| document.is_no_fly)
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

    pub(super) fn add_charger(&mut self, place: &Place, pos: Point, slots: Option<&Node<'_>>) -> Result<(), Reason> {
        let charger = Charger {
            name: place.name.clone(),
            pos,
            slots: slots.map(slots_of).transpose()?,
        };
        self.found.chargers.push((place.clone(), charger));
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

    /// What was found; `None` if that is nothing.
    pub(super) fn finish(self) -> Option<Found> {
        let mut found = self.found;
        for name in self.ignored {
            found.notes.add(NoteKind::PropertyIgnored, name);
        }
        let settings = &found.settings;
        let says = [
            !found.surfaces.is_empty() || settings.lists_zones,
            !found.chargers.is_empty() || settings.lists_chargers,
            settings.name.is_some() || settings.bounds.is_some() || !settings.except.is_empty(),
            settings.rows.is_some() || settings.cols.is_some(),
        ];
        says.contains(&true).then_some(found)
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

/// A plain name, or of one in several languages the English one, or else the first.
fn name_of(node: &Node<'_>) -> Option<String> {
    if let Some(name) = node.text() {
        return Some(name).filter(|name| !name.is_empty());
    }
    let entries = node.one_or_more("languages", LANGUAGES_MAX).ok()?;
    let names = entries.iter().filter_map(|entry| {
        let entry = entry.object().ok()?;
        let is_english = entry.text("lang").is_some_and(|lang| lang.starts_with("en"));
        Some((is_english, entry.text("text")?))
    });
    names.min_by_key(|(is_english, _)| !is_english).map(|(_, name)| name)
}

fn slots_of(node: &Node<'_>) -> Result<u32, Reason> {
    // Through a float, because QGIS writes 4.0.
    let slots = node.number(SLOTS)?.to_string().parse().ok();
    let slots = slots.filter(|slots| *slots <= MAX_CHARGER_SLOTS);
    slots.ok_or_else(|| node.wrong(SLOTS))
}

const SLOTS: &str = "a whole number from 1 to 10000, or 0 for any number";
const _: () = assert!(MAX_CHARGER_SLOTS == 10_000, "SLOTS states this limit");

//! Recognises the format of each document, and passes its features to the module for that format.

mod broken;
mod geojson;
mod geometry;
mod geozone;
mod heights;
mod json;
mod options;
mod own;
mod reader;
mod roles;
mod times;

use self::json::{Node, Object, normalise};
use self::reader::Reader;
use crate::FEATURES_MAX;
use crate::error::{Error, Reason};
use crate::parsed::{Document, Parsed, Role};
use crate::place::Place;
use crate::report::NoteKind;
use crate::source::{self, CONVERT, Source};

/// How deeply documents may be wrapped: a bundle, its named file, its role, that file's array, and a `value`.
const WRAPPERS_MAX: usize = 6;

/// JSON formats that are given by mistake: a member that only they have, what they are, and what to do.
const OTHER_FORMATS: [(&str, &str, &str); 3] = [
    ("elements", "the raw JSON of Overpass", "export it as GeoJSON in overpass turbo"),
    ("arcs", "TopoJSON", CONVERT),
    ("spatialReference", "Esri JSON", CONVERT),
];

pub(crate) fn files(files: &[Source]) -> Result<Parsed, Error> {
    source::check_size(files)?;
    let mut reader = Reader::default();
    for file in files {
        unwrap(&mut reader, &Node::new(file.json()?), &Place::file(&file.name), None, 0)?;
    }
    reader.check_declared()?;
    reader.finish(&match files {
        [only] => Place::file(&only.name),
        _ => Place::default(),
    })
}

/// Reads the documents in `node`: an array of them, one with its file's name or its role, one as the KV returns it, or a plain one.
fn unwrap(reader: &mut Reader, node: &Node<'_>, place: &Place, role: Option<Role>, depth: usize) -> Result<(), Error> {
    let at = |reason: Reason| reason.at(place);
    if depth > WRAPPERS_MAX {
        return Err(at(Reason::Nothing));
    }
    if node.is_list() {
        let mut entries = node.list("documents", FEATURES_MAX).map_err(at)?.enumerate();
        return entries.try_for_each(|(index, entry)| {
            let place = Place::file(&format!("{}[{index}]", place.file));
            unwrap(reader, &entry.rooted(), &place, role, depth + 1)
        });
    }
    let object = node.object().map_err(at)?;
    // Reported last, because the errors of a format are more specific.
    let options = options::check(&object, place).map_err(at);
    if let Some(document) = object.get("document").filter(|_| object.has("file") || object.has("role")) {
        let place = object.text("file").map_or_else(|| place.clone(), |file| Place::file(&file));
        reader.check_members(&object, &["file", "role", "document"], &["role"], &place).map_err(at)?;
        let stated = object.get("role").map(|role| role.parse::<Role>("area, zones or chargers"));
        let stated = stated.transpose().map_err(at)?;
        return unwrap(reader, &document.rooted(), &place, role.or(stated), depth + 1).and(options);
    }
    match object.get("value").filter(Node::is_object) {
        Some(value) => unwrap(reader, &value.rooted(), place, role, depth + 1),
        None => document(reader, &object, place, role),
    }
    .and(options)
}

fn document(reader: &mut Reader, object: &Object<'_>, place: &Place, role: Option<Role>) -> Result<(), Error> {
    let at = |reason: Reason| reason.at(place);
    if let Some((_, what, fix)) = OTHER_FORMATS.into_iter().find(|(member, ..)| object.has(member)) {
        return Err(at(Reason::Format { what, fix }));
    }
    geometry::check_crs(object).map_err(at)?;
    reader.begin_document(describe(object, place, role)).map_err(at)?;
    if let Some(list) = ["features", "UASZoneList"].into_iter().find(|list| object.has(list)) {
        return collection(reader, object, list, place);
    }
    if object.text("type").is_some_and(|kind| normalise(&kind) == "featurecollection") {
        return Err(at(object.missing("features", "a list of features")));
    }
    if ["type", "geometry"].iter().any(|member| object.has(member)) {
        return feature(reader, object, place.clone());
    }
    own::read(reader, object, place)
}

fn describe(object: &Object<'_>, place: &Place, declared: Option<Role>) -> Document {
    let file = place.file.rsplit(['/', '\\']).next().unwrap_or_default();
    let stem = file.split('.').next().unwrap_or_default();
    let name = object.text("name").filter(|_| object.has("features"));
    let of_name = name.as_deref().and_then(roles::of_file_name);
    let role = roles::of_file_name(stem).or(of_name);
    let is_no_fly = roles::is_no_fly(stem) || name.as_deref().is_some_and(roles::is_no_fly);
    Document {
        place: place.clone(),
        role: declared.or(role),
        is_no_fly: declared.map_or(is_no_fly, |role| role == Role::Zone),
        is_area: role == Some(Role::Area)
            && normalise(stem) != "city"
            && name.as_deref().is_none_or(|name| normalise(name) != "city"),
        declared,
        // QGIS names a collection after its file.
        title: name.filter(|name| of_name.is_none() && name != stem),
    }
}

fn collection(reader: &mut Reader, object: &Object<'_>, list: &str, place: &Place) -> Result<(), Error> {
    let features = object.required(list, "a list of features");
    let features = features.and_then(|features| features.list("features", FEATURES_MAX));
    let mut features = features.map_err(|reason| reason.at(place))?.enumerate().peekable();
    if features.peek().is_none() {
        reader.note(NoteKind::FeatureIgnored, place, "the file has no features");
    }
    if let Some(end) = times::end_of_data_set(object) {
        reader.parsed.ends.push((place.clone(), end));
    }
    features.try_for_each(|(index, entry)| {
        let place = place.entry(list, index);
        let object = entry.rooted().object().map_err(|reason| reason.at(&place))?;
        feature(reader, &object, place)
    })
}

fn feature(reader: &mut Reader, object: &Object<'_>, place: Place) -> Result<(), Error> {
    // PHP writes an empty object as an empty list.
    let properties = object.get("properties").filter(|node| node.list("properties", 0).is_err());
    let (properties, fault) = match properties.map(|node| node.object()).transpose() {
        Ok(properties) => (properties.unwrap_or_default(), None),
        Err(reason) => (Object::default(), Some(reason)),
    };
    let is_ed269 = geozone::is_ed269(object);
    let properties = if is_ed269 { object } else { &properties };
    let place = reader.begin_feature(place, properties)?;
    let read = if let Some(reason) = fault {
        Err(reason)
    } else if is_ed269 {
        geozone::read_ed269(reader, object, &place)
    } else if geozone::is_ed318(properties) && (reader.may_hold(Role::Zone) || properties.has("identifier")) {
        geozone::read_ed318(reader, object, properties, &place)
    } else {
        geojson::read(reader, object, properties, &place).map(|stray| {
            if let Some(reason) = stray {
                broken::add_stray(reader, object, properties, reason.at(&place));
            }
        })
    };
    read.or_else(|reason| broken::defer(reader, object, properties, reason.at(&place)))
}

/// Whether a name only says what the feature is, such as "Service area".
pub(crate) fn is_role(name: &str) -> bool {
    roles::of_file_name(name).is_some()
}

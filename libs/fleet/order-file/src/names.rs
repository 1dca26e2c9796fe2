//! Recognizes the names that people use for an order's fields.
//!
//! A name is split into words, so that `OriginLat`, `origin_lat` and `Origin lat [deg]` are the same. Each word has a meaning. A name
//! stands for a field if its words say exactly that. If it says more (`weight_lb`) or is misspelt (`Weigth`), it is only *similar* to the
//! field: to use it would be a guess, and to ignore it could lose what the user meant.

/// A field of an order, as its path in the API's JSON, such as `origin.lat`.
pub(crate) type Field = &'static str;

/// The meaning of a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// The documented name of the field.
    Exact(Field),
    /// A common name of the field.
    Common(Field),
    /// Possibly the field.
    Similar(Field),
    /// Not a field of an order.
    Other,
}

/// The meaning of a word.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WordMeaning {
    Origin,
    Destination,
    Lat,
    Lon,
    X,
    Y,
    Time,
    Weight,
    Class,
    Priority,
    Deadline,
    Not,
    Before,
    Idempotency,
    Key,
    Degrees,
    Km,
    Seconds,
    Kg,
    /// A unit that no field uses.
    OtherUnit,
    /// A word without meaning here.
    Filler,
}

/// The documented names. For coordinates, an underscore may replace the dot.
const EXACT: [Field; 18] = [
    "time",
    "at_sec",
    "timestamp",
    "weight",
    "class",
    "priority",
    "deadline",
    "not_before",
    "idempotency_key",
    "reference",
    "origin.lat",
    "origin.lon",
    "origin.x",
    "origin.y",
    "destination.lat",
    "destination.lon",
    "destination.x",
    "destination.y",
];

/// The common words, in English and in other languages of likely users.
const WORDS: [(WordMeaning, &[&str]); 21] = [
    (
        WordMeaning::Origin,
        &[
            "origin", "from", "start", "pickup", "pick", "source", "von", "abholung", "abholort", "ursprung",
            "origine", "origen", "partenza", "départ", "depart",
        ],
    ),
    (
        WordMeaning::Destination,
        &[
            "destination",
            "dest",
            "to",
            "end",
            "dropoff",
            "drop",
            "target",
            "delivery",
            "ziel",
            "nach",
            "lieferung",
            "lieferort",
            "zustellung",
            "destinazione",
            "destino",
            "arrivo",
            "arrivée",
        ],
    ),
    (WordMeaning::Lat, &["lat", "latitude", "latitud", "latitudine", "breite", "breitengrad"]),
    (
        WordMeaning::Lon,
        &["lon", "lng", "long", "longitude", "longitud", "longitudine", "länge", "laenge", "längengrad", "laengengrad"],
    ),
    (WordMeaning::X, &["x", "east"]),
    (WordMeaning::Y, &["y", "north"]),
    (
        WordMeaning::Time,
        &[
            "time",
            "timestamp",
            "at",
            "t",
            "placed",
            "created",
            "ordered",
            "zeit",
            "uhrzeit",
            "zeitpunkt",
            "heure",
            "hora",
            "ora",
            "tempo",
            "temps",
        ],
    ),
    (WordMeaning::Weight, &["weight", "mass", "gewicht", "masse", "poids", "peso"]),
    (WordMeaning::Class, &["class", "klasse", "classe", "clase"]),
    (WordMeaning::Priority, &["priority", "priorität", "prioritaet", "priorité", "priorità", "prioridad"]),
    (WordMeaning::Deadline, &["deadline"]),
    (WordMeaning::Not, &["not"]),
    (WordMeaning::Before, &["before"]),
    (WordMeaning::Idempotency, &["idempotency"]),
    (WordMeaning::Key, &["key"]),
    (WordMeaning::Degrees, &["deg", "degree", "degrees", "grad"]),
    (WordMeaning::Km, &["km", "kilometer", "kilometers", "kilometre", "kilometres"]),
    (WordMeaning::Seconds, &["s", "sec", "secs", "second", "seconds", "sek", "sekunden", "unix", "epoch"]),
    (WordMeaning::Kg, &["kg", "kgs", "kilo", "kilos", "kilogram", "kilograms", "kilogramm"]),
    (
        WordMeaning::OtherUnit,
        &[
            "ms",
            "millis",
            "milliseconds",
            "us",
            "ns",
            "min",
            "mins",
            "minute",
            "minutes",
            "minuten",
            "h",
            "hour",
            "hours",
            "stunden",
            "g",
            "gram",
            "grams",
            "gramm",
            "lb",
            "lbs",
            "pound",
            "pounds",
            "pfund",
            "oz",
            "ounces",
            "m",
            "meter",
            "meters",
            "metre",
            "metres",
            "mi",
            "mile",
            "miles",
            "ft",
            "feet",
            "rad",
            "radians",
        ],
    ),
    (
        WordMeaning::Filler,
        &[
            "up", "off", "point", "place", "location", "position", "pos", "parcel", "package", "paket", "order",
            "orders", "of", "the", "in", "drone", "der", "des",
        ],
    ),
];

/// Words that look like a known word but mean something else.
const NOT_MISSPELT: [&str; 3] = ["height", "freight", "eight"];

/// The shortest word that is checked for spelling mistakes. Short words are all similar to each other.
const MISSPELT_MIN: usize = 5;

/// Returns the meaning of `name`.
pub(crate) fn meaning(name: &str) -> Meaning {
    let plain = name.trim();
    let is_exact = |field: &&Field| {
        plain.len() == field.len()
            && plain.bytes().zip(field.bytes()).all(|(a, b)| a.eq_ignore_ascii_case(&b) || (b == b'.' && a == b'_'))
    };
    if let Some(field) = EXACT.iter().find(is_exact) {
        return Meaning::Exact(field);
    }
    let mut senses = Vec::new();
    let mut is_sure = true;
    for word in words(name) {
        match senses_of(&word) {
            Some(found) => senses.extend(found.into_iter().flatten()),
            None => {
                is_sure = false;
                senses.extend(misspelt(&word));
            }
        }
    }
    senses.retain(|sense| *sense != WordMeaning::Filler);
    field(&senses, is_sure)
}

/// The place that a JSON name means: `pickup` is `origin`.
pub(crate) fn end_of(name: &str) -> Option<Field> {
    match meaning(&format!("{name} lat")) {
        Meaning::Exact("origin.lat") | Meaning::Common("origin.lat") => Some("origin"),
        Meaning::Exact("destination.lat") | Meaning::Common("destination.lat") => Some("destination"),
        _ => None,
    }
}

/// Whether a word of `name` means seconds.
pub(crate) fn mentions_seconds(name: &str) -> bool {
    (words(name).iter().filter_map(|word| senses_of(word))).any(|senses| senses.contains(&Some(WordMeaning::Seconds)))
}

/// The field that all words together describe.
fn field(senses: &[WordMeaning], is_sure: bool) -> Meaning {
    let has = |sense| senses.contains(&sense);
    // Each field, with the words it needs and the words that may stand beside them.
    let match_rule = |needed: &[WordMeaning], allowed: &[WordMeaning]| {
        let named = needed.iter().all(|sense| has(*sense));
        named.then(|| is_sure && senses.iter().all(|sense| needed.contains(sense) || allowed.contains(sense)))
    };
    let (degrees, km) = (&[WordMeaning::Degrees][..], &[WordMeaning::Km][..]);
    let rules: [(Field, &[WordMeaning], &[WordMeaning]); 17] = [
        ("origin.lat", &[WordMeaning::Origin, WordMeaning::Lat], degrees),
        ("origin.lon", &[WordMeaning::Origin, WordMeaning::Lon], degrees),
        ("origin.x", &[WordMeaning::Origin, WordMeaning::X], km),
        ("origin.y", &[WordMeaning::Origin, WordMeaning::Y], km),
        ("destination.lat", &[WordMeaning::Destination, WordMeaning::Lat], degrees),
        ("destination.lon", &[WordMeaning::Destination, WordMeaning::Lon], degrees),
        ("destination.x", &[WordMeaning::Destination, WordMeaning::X], km),
        ("destination.y", &[WordMeaning::Destination, WordMeaning::Y], km),
        ("idempotency_key", &[WordMeaning::Idempotency], &[WordMeaning::Key]),
        ("priority", &[WordMeaning::Priority], &[]),
        ("deadline", &[WordMeaning::Deadline], &[WordMeaning::Seconds, WordMeaning::Time]),
        ("not_before", &[WordMeaning::Not, WordMeaning::Before], &[WordMeaning::Seconds, WordMeaning::Time]),
        ("class", &[WordMeaning::Class], &[WordMeaning::Weight]),
        ("weight", &[WordMeaning::Weight], &[WordMeaning::Kg]),
        ("weight", &[WordMeaning::Kg], &[]),
        ("time", &[WordMeaning::Time], &[WordMeaning::Seconds]),
        ("time", &[WordMeaning::Seconds], &[]),
    ];
    let mut similar = None;
    for (field, needed, allowed) in rules {
        match match_rule(needed, allowed) {
            Some(true) => return Meaning::Common(field),
            Some(false) => similar = similar.or(Some(field)),
            None => {}
        }
    }
    similar.map_or(Meaning::Other, Meaning::Similar)
}

/// Splits a name at everything that is not a letter or digit, and where a capital follows a small letter. The words are
/// in lower case.
fn words(name: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut after_lowercase = false;
    for c in name.chars() {
        // A letter that was lost from an old code page still counts as a letter.
        let is_letter = c.is_alphanumeric() || c == '\u{FFFD}';
        if !is_letter || (after_lowercase && c.is_uppercase()) {
            words.push(String::new());
        }
        if is_letter && let Some(word) = words.last_mut() {
            word.extend(c.to_lowercase());
        }
        after_lowercase = c.is_lowercase();
    }
    words.retain(|word| !word.is_empty());
    words
}

fn sense_of(word: &str) -> Option<WordMeaning> {
    (WORDS.iter().find(|(_, words)| words.contains(&word))).map(|(sense, _)| *sense)
}

/// The meaning of a word, or of the two words that it combines, as in `originlat`.
fn senses_of(word: &str) -> Option<[Option<WordMeaning>; 2]> {
    if let Some(sense) = sense_of(word) {
        return Some([Some(sense), None]);
    }
    let cuts = word.char_indices().map(|(at, _)| at).filter(|at| *at >= 4);
    cuts.filter_map(|at| Some([Some(sense_of(&word[..at])?), Some(sense_of(&word[at..])?)])).next()
}

/// The meaning of the word that was probably intended.
fn misspelt(word: &str) -> Option<WordMeaning> {
    let len = word.chars().count();
    if len < MISSPELT_MIN || NOT_MISSPELT.contains(&word) {
        return None;
    }
    let max_edits = if len < 9 { 1 } else { 2 };
    let close = |other: &&str| other.chars().count() >= MISSPELT_MIN && strsim::osa_distance(word, other) <= max_edits;
    (WORDS.iter().find(|(_, words)| words.iter().any(&close))).map(|(sense, _)| *sense)
}

#[cfg(test)]
mod tests {
    use super::{Meaning, end_of, meaning};

    #[test]
    fn common_names_are_recognised() {
        for (names, field) in [
            (["time", "Time", "TIME"], Meaning::Exact("time")),
            (["zeit", "Time (s)", "created_at"], Meaning::Common("time")),
            (["at_sec", "At_Sec", " AT_SEC "], Meaning::Exact("at_sec")),
            (["weight_kg", "Weight [kg]", "Gewicht"], Meaning::Common("weight")),
            (["parcelWeight", "kg", "Poids (kg)"], Meaning::Common("weight")),
            (["origin_lat", "Origin_Lat", "origin.lat"], Meaning::Exact("origin.lat")),
            (["originLat", "pickup latitude", "originlat"], Meaning::Common("origin.lat")),
            (["from_lng", "Start Longitude", "lon_origin"], Meaning::Common("origin.lon")),
            (["notBefore", "Not before (s)", "not-before"], Meaning::Common("not_before")),
            (["to_x_km", "DestX", "Drop-off x"], Meaning::Common("destination.x")),
            (["Idempotency-Key", "idempotencyKey", "idempotency key"], Meaning::Common("idempotency_key")),
        ] {
            for name in names {
                assert_eq!(meaning(name), field, "{name}");
            }
        }
        assert_eq!([end_of("pickup"), end_of("to"), end_of("leg")], [Some("origin"), Some("destination"), None]);
    }

    #[test]
    fn unclear_names_are_similar_and_unrelated_ones_are_not() {
        for (names, field) in [
            (["Weigth", "weight_lb", "Weight (g)", "total weight"], "weight"),
            (["time_ms", "Time [min]", "delivery_time", "assigned_at"], "time"),
            (["orign_lat", "origin_lat_rad", "start latitud\u{FFFD}", "old origin lat"], "origin.lat"),
        ] {
            for name in names {
                assert_eq!(meaning(name), Meaning::Similar(field), "{name}");
            }
        }
        for name in
            ["customer", "height", "id", "status", "", "°", "origin_zone", "drone_id", "swaps", "leg", "to", "toy"]
        {
            assert_eq!(meaning(name), Meaning::Other, "{name}");
        }
    }
}

//! The built-in scenarios. Their transcripts are the golden files in `tests/golden`.

use schemars::JsonSchema;
use serde::Serialize;

use crate::challenges::{self, Challenge};
use crate::parse::{MAX_SCRIPT_BYTES, parse};
use crate::rules::{self, Rule};
use crate::runner::MAX_STEPS;
use crate::script::embed;
use crate::text::Text;

/// Each uses only the ideas of those before it.
const SCRIPTS: &[(&str, &str)] = embed!("lessons":
    "put-and-get", "spare", "last-write-wins", "read-repair", "quorum", "lost-quorum", "write-back", "lost-update", "racing-cas",
    "lost-response", "fenced-lock", "deleted-key", "hinted-handoff", "damaged-record"
);

/// A shared link counts a lesson's steps, so the steps of a released lesson must stay available.
const FIRST_EDITIONS: &[(&str, &str)] = embed!("lessons/first-edition": "last-write-wins", "quorum", "hinted-handoff");

const INTRO: Text = Text::new(
    "ann, bob and cleo are clients, each drawn together with its coordinator: the server that sends its requests to the nodes and \
     counts their replies. Each key is stored on two replicas, its homes n1 and n2. n3 is the spare, or fallback node. x=2 @5a is the value 2 with the \
     timestamp, or ballot, 5a. A run is linearizable if a single copy could have given the same responses, with each request taking \
     effect at one moment between its start and its response.",
    "ann, bob e cleo sono client, ciascuno disegnato insieme al suo coordinatore: il server che invia le sue richieste ai nodi e ne \
     conta le risposte. Ogni chiave è salvata su due repliche, le sue case n1 e n2. n3 è la riserva. x=2 @5a è il valore 2 con il \
     timestamp, o ballot, 5a. Una storia è linearizzabile se una singola copia avrebbe potuto dare le stesse risposte, con ogni \
     richiesta che ha effetto in un istante tra il suo inizio e la sua risposta.",
);

/// The built-in lessons and the protocol's rules.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioCatalog")]
pub struct Catalog {
    /// An explanation of the participants and the notation.
    pub intro: Text,
    /// In teaching order.
    pub lessons: Vec<Lesson>,
    /// In the order of the lessons that they need.
    pub challenges: Vec<Challenge>,
    /// Every rule that a step can name.
    pub rules: &'static [&'static Rule],
    /// The limits of one run.
    pub limits: Limits,
}

/// A built-in scenario.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioLesson")]
pub struct Lesson {
    /// Its id.
    pub name: &'static str,
    /// Its heading.
    pub title: Text,
    /// Its subject.
    pub about: Text,
    /// Its source.
    pub script: &'static str,
    /// Its steps as first released, if they differ. Older links refer to them.
    pub first_edition: Option<&'static str>,
}

/// The limits of one run.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioLimits")]
pub struct Limits {
    /// The largest script.
    pub script_bytes: usize,
    /// The most steps after the first.
    pub steps: usize,
}

/// The built-in lessons and the protocol's rules.
#[must_use]
pub fn catalog() -> Catalog {
    let lesson = |&(name, script)| {
        let headings = parse(script, None).ok().and_then(|parsed| parsed.title.zip(parsed.about));
        let (title, about) = headings.expect("the golden tests load every lesson");
        Lesson {
            name,
            title,
            about,
            script,
            first_edition: FIRST_EDITIONS.iter().find(|old| old.0 == name).map(|old| old.1),
        }
    };
    Catalog {
        intro: INTRO,
        lessons: SCRIPTS.iter().map(lesson).collect(),
        challenges: challenges::built_in().collect(),
        rules: rules::ALL,
        limits: Limits { script_bytes: MAX_SCRIPT_BYTES, steps: MAX_STEPS },
    }
}

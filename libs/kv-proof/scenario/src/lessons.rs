//! The built-in scenarios. Their transcripts are the golden files in `tests/golden`.

use schemars::JsonSchema;
use serde::Serialize;

use crate::parse::{MAX_SCRIPT_BYTES, parse};
use crate::rules::{self, Rule};
use crate::runner::MAX_STEPS;
use crate::text::Text;

macro_rules! scripts {
    ($($name:literal),*) => { &[$(($name, include_str!(concat!("lessons/", $name, ".txt")))),*] };
}

const SCRIPTS: &[(&str, &str)] = scripts![
    "last-write-wins",
    "quorum",
    "read-repair",
    "write-back",
    "hinted-handoff",
    "lost-update",
    "racing-cas",
    "fenced-lock",
    "lost-response",
    "deleted-key",
    "damaged-record"
];

const INTRO: Text = Text::new(
    "Each key is stored on two nodes, its homes n1 and n2. The spare n3 stands in for a home that does not reply. Any two are a \
     quorum. ann, bob and cleo are clients, each drawn together with its coordinator: the server that sends its requests to \
     the nodes and counts their replies. A ballot such as 5a is a \
     unique timestamp: a number, and the coordinator’s initial to break ties. x=2 @5a is the value 2, written at ballot 5a. The store \
     must be linearizable: it must respond like a single copy, on which each request takes effect at one moment between its start and \
     its response.",
    "Ogni chiave è salvata su due nodi, le case n1 e n2. La riserva n3 sostituisce una casa che non risponde. Due qualsiasi formano \
     un quorum. ann, bob e cleo sono client, ciascuno disegnato insieme al suo coordinatore: il server che invia le sue richieste ai \
     nodi e ne conta le risposte. Un ballot come 5a è un \
     timestamp unico: un numero, e l’iniziale del coordinatore per i casi di parità. x=2 @5a è il valore 2, scritto con il ballot 5a. Il \
     sistema deve essere linearizzabile: deve rispondere come una singola copia, su cui ogni richiesta ha effetto in un istante tra il suo \
     inizio e la sua risposta.",
);

/// The built-in lessons and the protocol's rules.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioCatalog")]
#[non_exhaustive]
pub struct Catalog {
    /// An explanation of the participants and the notation.
    pub intro: Text,
    /// In teaching order.
    pub lessons: Vec<Lesson>,
    /// Every rule that a step can name.
    pub rules: &'static [&'static Rule],
    /// The limits of one run.
    pub limits: Limits,
}

/// A built-in scenario.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioLesson")]
#[non_exhaustive]
pub struct Lesson {
    /// Its id.
    pub name: &'static str,
    /// Its heading.
    pub title: Text,
    /// Its subject.
    pub about: Text,
    /// Its source.
    pub script: &'static str,
}

/// The limits of one run.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioLimits")]
#[non_exhaustive]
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
        let headings = parse(script).ok().and_then(|parsed| parsed.title.zip(parsed.about));
        let (title, about) = headings.expect("the golden tests load every lesson");
        Lesson {
            name,
            title,
            about,
            script,
        }
    };
    Catalog {
        intro: INTRO,
        lessons: SCRIPTS.iter().map(lesson).collect(),
        rules: rules::ALL,
        limits: Limits {
            script_bytes: MAX_SCRIPT_BYTES,
            steps: MAX_STEPS,
        },
    }
}

//! The rules of the protocol that a step can name.

use schemars::JsonSchema;
use serde::Serialize;

use crate::text::Text;

/// A rule of the protocol.
#[derive(Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioRule")]
pub struct Rule {
    /// Its id.
    pub name: &'static str,
    /// The rule in a few words.
    pub title: Text,
    /// The reason for it.
    pub why: Text,
    /// Its source file, from the repository's root.
    pub file: &'static str,
    /// Its function in that file.
    pub function: &'static str,
    /// For a rule that can be removed: the lesson that then gives a wrong history.
    pub lesson: Option<&'static str>,
}

pub(crate) static ALL: &[&Rule] = &[
    &MAJORITY,
    &WRITE_BACK,
    &HANDOFF,
    &PROMISE,
    &FENCE,
    &REQUEST_ID,
    &TOMBSTONE,
    &ABSTAIN,
    &LAST_WRITE_WINS,
    &READ,
    &PREPARE,
    &ACCEPT,
    &COMPARE,
    &SPARE,
    &BACKOFF,
    &ROUNDS,
    &OUTCOME,
    &FLOOR,
    &RESTORE,
    &SETTLE,
];

pub(crate) static MAJORITY: Rule = Rule {
    name: "majority",
    title: Text::new("Wait for a majority", "Attendere la maggioranza"),
    why: Text::new(
        "Any two majorities share a node, so every read meets a node that has the last completed write.",
        "Due maggioranze hanno sempre un nodo in comune, quindi ogni lettura incontra un nodo che ha l’ultima scrittura completata.",
    ),
    file: "libs/kv/register/src/paxos/quorum.rs",
    function: "majority",
    lesson: Some("quorum"),
};

pub(crate) static WRITE_BACK: Rule = Rule {
    name: "write-back",
    title: Text::new("A read writes back before it responds", "Una lettura riscrive prima di rispondere"),
    why: Text::new(
        "A value on only one node can be missed by the next read, which would then return an older one. So a read returns a value only \
         once a quorum has it.",
        "Un valore presente su un solo nodo può sfuggire alla lettura successiva, che ne restituirebbe uno più vecchio. Perciò una \
         lettura restituisce un valore solo quando lo ha un quorum.",
    ),
    file: "libs/kv/register/src/paxos/proposer/read_repair.rs",
    function: "must_write_back",
    lesson: Some("write-back"),
};

pub(crate) static HANDOFF: Rule = Rule {
    name: "handoff",
    title: Text::new("Keep a hint until both homes have it", "Tenere l’hint finché entrambe le case lo hanno"),
    why: Text::new(
        "The hint is one of the write’s two copies. If the spare dropped it early, a quorum could miss the write.",
        "L’hint è una delle due copie della scrittura. Se la riserva lo eliminasse prima, la scrittura potrebbe sfuggire a un quorum.",
    ),
    file: "libs/kv/register/src/repair/hinted_handoff.rs",
    function: "may_drop_hint",
    lesson: Some("hinted-handoff"),
};

pub(crate) static PROMISE: Rule = Rule {
    name: "promise",
    title: Text::new("A node keeps its promise", "Un nodo mantiene la promessa"),
    why: Text::new(
        "A node accepts nothing below the ballot that it has promised. So no older request can change the value between a \
         coordinator’s comparison and its write.",
        "Un nodo non accetta nulla sotto il ballot che ha promesso. Così nessuna richiesta precedente può cambiare il valore tra il \
         confronto di un coordinatore e la sua scrittura.",
    ),
    file: "libs/kv/register/src/paxos/acceptor/rules.rs",
    function: "keeps_promise",
    lesson: Some("racing-cas"),
};

pub(crate) static FENCE: Rule = Rule {
    name: "fence",
    title: Text::new("Reject a lower fence", "Rifiutare un fence più basso"),
    why: Text::new(
        "A paused client may not know that its lock has expired. The key remembers the highest fence, and rejects former holders.",
        "Un client in pausa può non sapere che il suo lock è scaduto. La chiave ricorda il fence più alto e rifiuta i detentori \
         precedenti.",
    ),
    file: "libs/kv/register/src/command/fence.rs",
    function: "is_fenced_off",
    lesson: Some("fenced-lock"),
};

pub(crate) static REQUEST_ID: Rule = Rule {
    name: "request-id",
    title: Text::new("A retry takes effect once", "Una richiesta ripetuta ha effetto una volta"),
    why: Text::new(
        "A value carries the ids of its latest changes. A retry that finds its own id returns the first result, and changes nothing.",
        "Un valore porta con sé gli id delle ultime modifiche. Una richiesta ripetuta che trova il proprio id restituisce il primo \
         risultato e non cambia nulla.",
    ),
    file: "libs/kv/register/src/paxos/proposer/prepare.rs",
    function: "must_deduplicate",
    lesson: Some("lost-response"),
};

pub(crate) static TOMBSTONE: Rule = Rule {
    name: "tombstone",
    title: Text::new("Keep a tombstone until all nodes agree", "Tenere la tombstone finché tutti i nodi concordano"),
    why: Text::new(
        "A node that missed the delete still has the old value. Without the tombstone, that copy would be the newest again.",
        "Un nodo che ha perso la cancellazione ha ancora il vecchio valore. Senza la tombstone, quella copia tornerebbe a essere la \
         più recente.",
    ),
    file: "libs/kv/register/src/repair/tombstone_gc.rs",
    function: "all_nodes_agree",
    lesson: Some("deleted-key"),
};

pub(crate) static ABSTAIN: Rule = Rule {
    name: "abstain",
    title: Text::new("A damaged record does not vote", "Un record danneggiato non vota"),
    why: Text::new(
        "The node may have been part of the last write’s quorum. If it reported no value, a read could miss that write.",
        "Il nodo poteva far parte del quorum dell’ultima scrittura. Se dichiarasse di non avere un valore, quella scrittura potrebbe \
         sfuggire a una lettura.",
    ),
    file: "libs/kv/register/src/damage.rs",
    function: "must_abstain",
    lesson: Some("damaged-record"),
};

pub(crate) static LAST_WRITE_WINS: Rule = Rule {
    name: "last-write-wins",
    title: Text::new("The higher ballot wins", "Vince il ballot più alto"),
    why: Text::new(
        "A node replaces its copy only with a newer one, so the nodes converge in whatever order writes arrive.",
        "Un nodo sostituisce la sua copia solo con una più recente, quindi i nodi convergono in qualunque ordine arrivino le \
         scritture.",
    ),
    file: "libs/kv/register/src/command/lww.rs",
    function: "wins",
    lesson: None,
};

pub(crate) static READ: Rule = Rule {
    name: "read",
    title: Text::new("Read the newest copy of a quorum", "Leggere la copia più recente di un quorum"),
    why: Text::new(
        "One node may be stale. Of two copies, the one with the higher ballot is at least as new as the last completed write.",
        "Un nodo può essere rimasto indietro. Tra due copie, quella con il ballot più alto è recente almeno quanto l’ultima scrittura \
         completata.",
    ),
    file: "libs/kv/register/src/paxos/proposer/read.rs",
    function: "on_read_reply",
    lesson: None,
};

pub(crate) static PREPARE: Rule = Rule {
    name: "prepare",
    title: Text::new("Round 1: prepare", "Round 1: prepare"),
    why: Text::new(
        "No single node knows the current value. A quorum reports its copies, and promises to reject lower ballots from now on.",
        "Nessun nodo conosce da solo il valore attuale. Un quorum comunica le sue copie e promette di rifiutare d’ora in poi i ballot \
         inferiori.",
    ),
    file: "libs/kv/register/src/paxos/acceptor.rs",
    function: "prepare",
    lesson: None,
};

pub(crate) static ACCEPT: Rule = Rule {
    name: "accept",
    title: Text::new("Round 2: accept", "Round 2: accept"),
    why: Text::new(
        "The coordinator applies the request once, to the newest copy of round 1. The result counts when a quorum has stored it.",
        "Il coordinatore applica la richiesta una sola volta, alla copia più recente del round 1. Il risultato vale quando un quorum \
         lo ha salvato.",
    ),
    file: "libs/kv/register/src/paxos/proposer/prepare.rs",
    function: "on_prepare_reply",
    lesson: None,
};

pub(crate) static COMPARE: Rule = Rule {
    name: "compare",
    title: Text::new("Compare with the newest copy", "Confrontare con la copia più recente"),
    why: Text::new(
        "A CAS that finds another value changes nothing. If a quorum already has that value, it needs no round 2.",
        "Un CAS che trova un altro valore non cambia nulla. Se un quorum ha già quel valore, il round 2 non serve.",
    ),
    file: "libs/kv/register/src/command/cas.rs",
    function: "write_if",
    lesson: None,
};

pub(crate) static SPARE: Rule = Rule {
    name: "spare",
    title: Text::new("The spare stands in for a home", "La riserva sostituisce una casa"),
    why: Text::new(
        "One home and the spare are a quorum too, so one failed node stops no request.",
        "Anche una casa e la riserva formano un quorum, quindi un nodo guasto non blocca alcuna richiesta.",
    ),
    file: "libs/kv/register/src/paxos/proposer/send.rs",
    function: "send_to_spares",
    lesson: None,
};

pub(crate) static BACKOFF: Rule = Rule {
    name: "backoff",
    title: Text::new("Back off, then retry", "Fare una pausa, poi riprovare"),
    why: Text::new(
        "A pause gives a failed node time to return, and a competing request time to finish.",
        "Una pausa dà a un nodo guasto il tempo di tornare, e a una richiesta concorrente il tempo di finire.",
    ),
    file: "libs/kv/register/src/paxos/proposer/begin.rs",
    function: "back_off",
    lesson: None,
};

pub(crate) static ROUNDS: Rule = Rule {
    name: "rounds",
    title: Text::new("Count only the current round", "Contare solo il round in corso"),
    why: Text::new(
        "A late reply belongs to an earlier round, and says nothing about the current one.",
        "Una risposta tardiva riguarda un round precedente e non dice nulla su quello in corso.",
    ),
    file: "libs/kv/register/src/paxos/proposer/operation.rs",
    function: "is_current_round",
    lesson: None,
};

pub(crate) static OUTCOME: Rule = Rule {
    name: "outcome",
    title: Text::new("Unknown is not failed", "Ignoto non significa fallito"),
    why: Text::new(
        "“unavailable” guarantees that nothing changed. If a node may have stored the change, the response is “unknown”.",
        "“unavailable” garantisce che nulla è cambiato. Se un nodo può aver salvato la modifica, la risposta è “unknown”.",
    ),
    file: "libs/kv/register/src/paxos/proposer/outcome.rs",
    function: "give_up",
    lesson: None,
};

pub(crate) static FLOOR: Rule = Rule {
    name: "floor",
    title: Text::new("A dropped record raises the floor", "Un record eliminato alza il floor"),
    why: Text::new(
        "The floor is the highest ballot that a node has dropped. It creates no record at or below it, so a late message cannot bring \
         one back.",
        "Il floor è il ballot più alto che un nodo ha eliminato. Fino a quel ballot non crea record, quindi un messaggio tardivo non \
         può farne tornare uno.",
    ),
    file: "libs/kv/register/src/paxos/acceptor/rules.rs",
    function: "floor_after_collection",
    lesson: None,
};

pub(crate) static RESTORE: Rule = Rule {
    name: "restore",
    title: Text::new("Restore from the other two nodes", "Ripristinare dagli altri due nodi"),
    why: Text::new(
        "The node has lost its promise too. It takes only a copy that both others hold, at a ballot above any that it could have \
         promised.",
        "Il nodo ha perso anche la sua promessa. Accetta solo una copia che hanno entrambi gli altri, con un ballot superiore a ogni \
         sua possibile promessa.",
    ),
    file: "libs/kv/register/src/repair/refill.rs",
    function: "evaluate",
    lesson: None,
};

pub(crate) static SETTLE: Rule = Rule {
    name: "settle",
    title: Text::new("Commit the same value at a new ballot", "Confermare lo stesso valore con un nuovo ballot"),
    why: Text::new(
        "Two rounds that change no value supersede all older promises and unfinished writes.",
        "Due round che non cambiano il valore superano tutte le promesse precedenti e le scritture incompiute.",
    ),
    file: "libs/kv/register/src/paxos/proposer/operation.rs",
    function: "settle",
    lesson: None,
};

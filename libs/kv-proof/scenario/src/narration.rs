//! One sentence for each step, and the rule behind it.

use register::command::Answer;
use register::paxos::acceptor::{Change, Decision};
use register::paxos::proposer::Outcome;
use register::{Key, Record, Reply, Request};

use crate::history::response;
use crate::names::{Lane, MessageId, NodeId, ProposerId};
use crate::network::Packet;
use crate::notation::Notation;
use crate::proposer::{Machine, Output, Reaction, TimerKind};
use crate::rules::{self, Rule};
use crate::script::{ClientRequest, Job, key_name};
use crate::switch::Analysis;
use crate::text::{Text, text};
use crate::trace::Message;
use crate::waiting::Outage;

#[derive(Debug)]
pub(crate) struct Sentence {
    /// Without the full stop.
    pub(crate) text: Text,
    pub(crate) lane: Option<Lane>,
    pub(crate) rule: Option<&'static Rule>,
    pub(crate) analysis: Analysis,
}

impl Sentence {
    fn new(lane: Option<Lane>, rule: Option<&'static Rule>, text: Text) -> Self {
        Self { text, lane, rule, analysis: Analysis::default() }
    }

    /// Names the rule that demonstrably decides this step, instead of the general rule for its kind.
    pub(crate) fn with_analysis(mut self, analysis: Analysis) -> Self {
        self.rule = analysis.decisive.or(self.rule);
        self.analysis = analysis;
        if let Some(invariant) = analysis.violated {
            let remark = text!("this violates the invariant “{invariant}”", "ciò viola l’invariante “{invariant}”");
            self.text = self.text.join("; ", &remark);
        }
        if analysis.rule_missed {
            let remark = text!("this skips the removed rule", "così salta la regola rimossa");
            self.text = self.text.join("; ", &remark);
        }
        self
    }

    pub(crate) fn with_outage(mut self, outage: Option<Outage>) -> Self {
        if let Some(Text { en, it }) = outage.map(|outage| outage.causes) {
            self.text = self.text.join("; ", &text!("there is no quorum while {en}", "non c’è un quorum finché {it}"));
        }
        self
    }

    pub(crate) fn replayed(mut self, id: MessageId) -> Self {
        self.text = text!("{id} arrives again", "{id} arriva di nuovo").join(": ", &self.text);
        self
    }
}

pub(crate) fn start() -> Sentence {
    let text = text!(
        "The homes n1 and n2 and the spare n3 are up, and store nothing yet",
        "Le case n1 e n2 e la riserva n3 sono attive e ancora vuote"
    );
    Sentence::new(None, None, text)
}

/// An event of the environment, in which no protocol code runs.
#[derive(Clone, Copy)]
pub(crate) enum Fault<'a> {
    Dropped(&'a Message),
    NodeCrashed(NodeId),
    Restarted(NodeId),
    Damaged(NodeId, &'a Key),
    ProposerCrashed(ProposerId),
    Paused { ms: u64 },
}

impl Fault<'_> {
    pub(crate) fn sentence(self) -> Sentence {
        let lane = match self {
            Self::NodeCrashed(node) | Self::Restarted(node) | Self::Damaged(node, _) => Some(Lane::Node(node)),
            Self::ProposerCrashed(id) => Some(Lane::Proposer(id)),
            Self::Dropped(_) | Self::Paused { .. } => None,
        };
        let text = match self {
            Self::Dropped(Message { label, from, to, .. }) => text!(
                "The network loses “{label}” from {from} to {to}, and neither notices",
                "La rete perde “{label}” da {from} a {to}, e nessuno dei due se ne accorge"
            ),
            Self::NodeCrashed(node) => {
                text!("{node} crashes, but its disk survives", "{node} si arresta, ma il suo disco resta intatto")
            }
            Self::Restarted(node) => {
                text!("{node} restarts with the records on its disk", "{node} riparte con i record del suo disco")
            }
            Self::Damaged(node, key) => {
                let key = key_name(key);
                text!(
                    "A disk fault destroys the record of {key} on {node}",
                    "Un guasto del disco distrugge il record di {key} su {node}"
                )
            }
            Self::ProposerCrashed(id) => text!(
                "The coordinator of {id} crashes and is replaced, so the outcome of its request is unknown",
                "Il coordinatore di {id} si arresta e viene sostituito, quindi l’esito della richiesta è ignoto"
            ),
            Self::Paused { ms } => text!("The clock advances by {ms} ms", "L’orologio avanza di {ms} ms"),
        };
        Sentence::new(lane, None, text)
    }
}

pub(crate) fn nothing_to_repair(job: Job, key: &Key) -> Sentence {
    let key = key_name(key);
    let text = match job {
        Job::Handoff => text!("repair finds no hint for {key}", "repair non trova alcun hint per {key}"),
        Job::Collect => text!(
            "repair finds no tombstone of {key} to collect",
            "repair non trova alcuna tombstone di {key} da eliminare"
        ),
        Job::Restore(node) => text!(
            "repair finds no damaged record of {key} on {node}",
            "repair non trova alcun record danneggiato di {key} su {node}"
        ),
    };
    Sentence::new(Some(Lane::Proposer(ProposerId::REPAIR)), None, text)
}

/// A node's decision on a request. `before` is its record until then.
pub(crate) fn of_acceptor(
    packet: &Packet,
    before: Option<&Record>,
    decision: &Decision,
    notation: &Notation,
) -> Sentence {
    let Packet { node, key, request, .. } = packet;
    let (label, reply) = (notation.request(key, request), notation.reply(key, &decision.reply));
    let is_stored = decision.change != Change::Nothing;
    let mut rule = match request {
        Request::Read | Request::ReadDigest => &rules::READ,
        Request::Prepare { .. } => &rules::PREPARE,
        Request::Accept { blind: false, .. } => &rules::ACCEPT,
        Request::Accept { .. } | Request::Install { .. } | Request::Copy { .. } => &rules::LAST_WRITE_WINS,
        Request::Retire { .. } => &rules::TOMBSTONE,
        Request::Forget { .. } | Request::Collect { .. } => &rules::FLOOR,
    };
    let text = match (request, &decision.reply) {
        (_, reply) if reply.is_abstention() => {
            text!(
                "{node} cannot read its record, and abstains",
                "{node} non riesce a leggere il suo record e si astiene"
            )
        }
        (_, Reply::Holds(_)) => text!("{node} reports its copy, {reply}", "{node} comunica la sua copia, {reply}"),
        (Request::Prepare { ballot }, Reply::Promised(held)) => {
            let (ballot, copy) = (notation.ballot(*ballot), notation.held(key, held));
            text!(
                "{node} promises to reject ballots below {ballot}, and reports its copy, {copy}",
                "{node} promette di rifiutare i ballot inferiori a {ballot} e comunica la sua copia, {copy}"
            )
        }
        (_, Reply::Fenced { fence }) => text!(
            "{node} rejects “{label}”, because it has seen fence {fence}, and promises never to accept that ballot",
            "{node} rifiuta “{label}”, perché ha visto il fence {fence}, e promette di non accettare mai quel ballot"
        ),
        (_, Reply::Refused { higher }) => {
            let seen = notation.ballot(*higher);
            let reason = match before {
                Some(record) if record.accepted == *higher => {
                    text!("it has already accepted {seen}", "ha già accettato {seen}")
                }
                Some(_) => text!("it has promised {seen}", "ha promesso {seen}"),
                None => {
                    rule = &rules::FLOOR;
                    text!("its floor is {seen}", "il suo floor è {seen}")
                }
            };
            text!("{node} rejects “{label}”, because", "{node} rifiuta “{label}”, perché").join(" ", &reason)
        }
        (Request::Accept { ballot, state, hint_for: Some(home), .. }, _) if is_stored => {
            let copy = notation.copy(key, state, *ballot);
            rule = &rules::SPARE;
            text!("{node} stores {copy} as a hint for {home}", "{node} salva {copy} come hint per {home}")
        }
        (Request::Accept { ballot, state, .. } | Request::Install { ballot, state }, _) if is_stored => {
            let copy = notation.copy(key, state, *ballot);
            text!("{node} stores {copy}", "{node} salva {copy}")
        }
        (_, Reply::Forgotten) if is_stored => {
            text!(
                "{node} drops its record, and keeps only a floor",
                "{node} elimina il suo record e conserva solo un floor"
            )
        }
        (_, Reply::Accepted { .. } | Reply::Installed | Reply::Forgotten) => {
            text!("{node} has nothing to change for “{label}”", "{node} non ha nulla da cambiare per “{label}”")
        }
        _ => text!("{node} replies “{reply}” to “{label}”", "{node} risponde “{reply}” a “{label}”"),
    };
    Sentence::new(Some(Lane::Node(*node)), Some(rule), text)
}

/// The event that a proposer reacts to.
pub(crate) enum Cause<'a> {
    Request(&'a ClientRequest),
    Retry(&'a ClientRequest),
    Job(Job),
    /// The sender and the label.
    Reply(NodeId, &'a str),
    NodeDown(NodeId),
    Timer(TimerKind),
}

impl Cause<'_> {
    fn clause(&self, id: ProposerId) -> Text {
        match self {
            Self::Request(request) => text!("{id} starts “{request}”", "{id} avvia “{request}”"),
            Self::Retry(request) => {
                text!("{id} retries “{request}” with the same request id", "{id} ripete “{request}” con lo stesso id")
            }
            Self::Job(Job::Handoff) => text!("{id} finds a copy on the spare", "{id} trova una copia sulla riserva"),
            Self::Job(Job::Collect) => text!("{id} finds a tombstone", "{id} trova una tombstone"),
            Self::Job(Job::Restore(node)) => {
                text!("{id} finds a damaged record on {node}", "{id} trova un record danneggiato su {node}")
            }
            Self::Reply(node, label) => text!("{id} receives “{label}” from {node}", "{id} riceve “{label}” da {node}"),
            Self::NodeDown(node) => text!("{id} cannot connect to {node}", "{id} non riesce a connettersi a {node}"),
            Self::Timer(TimerKind::Backoff) => text!("{id} ends the backoff", "{id} termina la pausa"),
            Self::Timer(TimerKind::Spare) => {
                text!("{id} notices that a reply is late", "{id} nota che una risposta è in ritardo")
            }
            Self::Timer(TimerKind::Round) => {
                text!("{id} reaches the timeout of this round", "{id} raggiunge il timeout di questo round")
            }
            Self::Timer(TimerKind::Deadline) => {
                text!("{id} has reached the request’s deadline", "{id} ha raggiunto la scadenza della richiesta")
            }
        }
    }
}

pub(crate) fn of_proposer(
    id: ProposerId,
    machine: Option<&Machine>,
    cause: &Cause<'_>,
    output: &Output,
    notation: &Notation,
) -> Sentence {
    let job_rule = match machine {
        Some(Machine::Handoff(_)) => Some(&rules::HANDOFF),
        Some(Machine::Collect(_)) => Some(&rules::TOMBSTONE),
        Some(Machine::Restore(_)) => Some(&rules::RESTORE),
        Some(Machine::Operation(_)) | None => None,
    };
    let label = output.sent.last().map(|packet| notation.request(&packet.key, &packet.request)).unwrap_or_default();
    let (rule, reaction) = match (&output.reaction, job_rule) {
        (Reaction::Ignores, _) => {
            (&rules::ROUNDS, text!("ignores it, because that round is over", "lo ignora, perché quel round è concluso"))
        }
        (Reaction::Waits, _) => {
            (job_rule.unwrap_or(&rules::MAJORITY), text!("waits for more replies", "attende altre risposte"))
        }
        (Reaction::BacksOff, _) => (
            &rules::BACKOFF,
            text!("backs off, because this round has failed", "fa una pausa, perché questo round è fallito"),
        ),
        (Reaction::AddsSpare, _) => {
            (&rules::SPARE, text!("sends “{label}” to the spare too", "invia “{label}” anche alla riserva"))
        }
        (Reaction::StartsRound { .. }, Some(rule)) => (rule, text!("sends “{label}”", "invia “{label}”")),
        (Reaction::StartsRound { request, previous }, None) => new_round(request, previous.as_deref(), &label),
        (Reaction::Settles, _) => (
            &rules::SETTLE,
            text!(
                "must first commit the key at a new ballot, with “{label}”",
                "deve prima confermare la chiave con un nuovo ballot, con “{label}”"
            ),
        ),
        (Reaction::EndsJob { is_done }, _) => (job_rule.unwrap_or(&rules::SETTLE), job_end(*is_done)),
        (Reaction::Responds(outcome), _) if id != ProposerId::REPAIR => client_response(outcome, &label),
        (Reaction::Responds(Outcome::Answered { .. }), _) => (
            &rules::SETTLE,
            text!(
                "has committed the key, so the job can start again",
                "ha confermato la chiave, quindi il lavoro può ripartire"
            ),
        ),
        (Reaction::Responds(_), _) => (&rules::SETTLE, job_end(false)),
    };
    let text = cause.clause(id).join("", &Text::new(", and", " e")).join(" ", &reaction);
    Sentence::new(Some(Lane::Proposer(id)), Some(rule), text)
}

fn job_end(is_done: bool) -> Text {
    if is_done { text!("has finished", "ha finito") } else { text!("leaves the job for later", "rimanda il lavoro") }
}

/// `repair` is the label of a message that is sent along with the response, or empty.
fn client_response(outcome: &Outcome, repair: &str) -> (&'static Rule, Text) {
    let response = response(outcome);
    match outcome {
        Outcome::Answered { answer: Answer::NotSwapped { .. }, .. } => (
            &rules::COMPARE,
            text!(
                "returns “{response}”, because the comparison fails",
                "restituisce “{response}”, perché il confronto fallisce"
            ),
        ),
        Outcome::Answered { .. } if repair.is_empty() => {
            (&rules::MAJORITY, text!("returns “{response}”", "restituisce “{response}”"))
        }
        Outcome::Answered { .. } => (
            &rules::READ,
            text!(
                "returns “{response}” without waiting for the background repair “{repair}”",
                "restituisce “{response}” senza attendere la riparazione in background “{repair}”"
            ),
        ),
        _ => (&rules::OUTCOME, text!("gives up with “{response}”", "rinuncia con “{response}”")),
    }
}

/// The purpose of an operation's round follows from its request and from that of the round before.
fn new_round(request: &Request, previous: Option<&Request>, label: &str) -> (&'static Rule, Text) {
    match (request, previous) {
        (Request::Accept { .. }, Some(Request::Read)) => (
            &rules::WRITE_BACK,
            text!(
                "writes the newest copy back with “{label}”, because only one node is known to have it",
                "riscrive la copia più recente con “{label}”, perché risulta su un solo nodo"
            ),
        ),
        (Request::Accept { blind: true, .. }, _) => (
            &rules::LAST_WRITE_WINS,
            text!("sends “{label}” without reading first", "invia “{label}” senza prima leggere"),
        ),
        (Request::Accept { ballot, state, .. }, _) if state.version == *ballot => (
            &rules::ACCEPT,
            text!(
                "has enough promises to propose the change in round 2, “{label}”",
                "ha abbastanza promesse per proporre la modifica nel round 2, “{label}”"
            ),
        ),
        (Request::Accept { .. }, _) => (
            &rules::ACCEPT,
            text!(
                "commits the newest copy unchanged in round 2, “{label}”",
                "conferma invariata la copia più recente nel round 2, “{label}”"
            ),
        ),
        (Request::Prepare { .. }, Some(_)) => (
            &rules::PREPARE,
            text!(
                "cannot conclude from these replies, so starts over with “{label}”",
                "non può concludere da queste risposte, quindi ricomincia con “{label}”"
            ),
        ),
        (Request::Prepare { .. }, None) => (
            &rules::PREPARE,
            text!(
                "requests copies and promises in round 1, “{label}”",
                "richiede copie e promesse nel round 1, “{label}”"
            ),
        ),
        _ => (&rules::READ, text!("requests the nodes’ copies", "richiede le copie dei nodi")),
    }
}

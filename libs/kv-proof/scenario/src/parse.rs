//! The parser: one instruction per line, with words separated by any white space.

use std::iter::Peekable;
use std::str::SplitWhitespace;

use register::Key;

use crate::names::{Lane, MessageId, NodeId, ProposerId};
use crate::script::{Action, ClientRequest, Instruction, Job, LOCK_PREFIX, MAX_VALUE, Scope, Script, Verb};
use crate::text::{Text, text};
use crate::trace::LineError;

/// The largest script.
pub const MAX_SCRIPT_BYTES: usize = 16 * 1024;
/// A key appears in every message's label.
const MAX_KEY_CHARS: usize = 12;
/// Far longer than any timer or lease.
const MAX_WAIT_MS: u64 = 3_600_000;
/// An error quotes at most this much of a word.
const MAX_QUOTED_CHARS: usize = 40;

const FIRST_WORDS: &str = "a client (ann, bob or cleo), run, deliver, drop, replay, crash, restart, damage, timeout, wait, \
    handoff, collect, restore, title, about or note";
const VERBS: &str = "get, put, delete, cas, incr, lock, unlock or retry";
const LANES: &str = "ann, bob, cleo, repair, n1, n2 or n3";

pub(crate) fn parse(source: &str) -> Result<Script, LineError> {
    let lines = lines(source)?;
    let mut lines = (1..).zip(lines.iter().map(|line| line.trim())).peekable();
    let mut script = Script::default();
    while let Some((line, content)) = lines.next() {
        let error = |message| LineError { line, message };
        match split_first_word(content) {
            (word @ ("title" | "about" | "note"), "") => return Err(error(format!("expected a text after {word:?}"))),
            (word @ ("title" | "about" | "note"), en) => {
                let translation =
                    lines.next_if(|(_, next)| matches!(split_first_word(next), ("it", it) if !it.is_empty()));
                let it = translation.map_or(en, |(_, next)| split_first_word(next).1);
                let text: Text = text!("{en}", "{it}");
                match word {
                    "title" => text.append_to(&mut script.title),
                    "about" => text.append_to(&mut script.about),
                    _ => script.instructions.push((line, Instruction::Note(text))),
                }
            }
            ("it", _) => {
                return Err(error(
                    "\"it\" needs a text, and a title, about or note in the line above".to_owned(),
                ));
            }
            _ => {
                let code = content.split_once('#').map_or(content, |(code, _comment)| code);
                if !code.is_empty() {
                    script.instructions.push((line, instruction(code).map_err(error)?));
                }
            }
        }
    }
    Ok(script)
}

/// Splits at any line end, and checks size and characters.
fn lines(source: &str) -> Result<Vec<String>, LineError> {
    let head = &source[..source.floor_char_boundary(MAX_SCRIPT_BYTES)];
    let text = head.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let lines: Vec<String> = text.split(['\n', '\r']).map(str::to_owned).collect();
    if source.len() > MAX_SCRIPT_BYTES {
        let message = format!(
            "the script has {} bytes, expected at most {MAX_SCRIPT_BYTES}",
            source.len()
        );
        return Err(LineError {
            line: lines.len(),
            message,
        });
    }
    for (line, content) in (1..).zip(&lines) {
        // Notes are printed, and must not control the reader's terminal.
        if let Some(control) = content.chars().find(|c| c.is_control() && *c != '\t') {
            let message = format!("expected plain text, found the control character {control:?}");
            return Err(LineError { line, message });
        }
    }
    Ok(lines)
}

fn split_first_word(line: &str) -> (&str, &str) {
    let (word, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    (word, rest.trim_start())
}

fn instruction(code: &str) -> Result<Instruction, String> {
    let mut words = Words(code.split_whitespace().peekable());
    let instruction = match words.0.next() {
        Some("run") => Instruction::Run(words.scope()?),
        Some("deliver") => words.message_action(Action::Deliver)?,
        Some("drop") => words.message_action(Action::Drop)?,
        first => Instruction::Action(words.action(first.unwrap_or_default())?),
    };
    match words.0.next() {
        None => Ok(instruction),
        extra => Err(unexpected("the end of the line", extra)),
    }
}

fn unexpected(expected: &str, found: Option<&str>) -> String {
    match found {
        Some(word) => {
            let quoted: String = word.chars().take(MAX_QUOTED_CHARS).collect();
            format!("expected {expected}, found {quoted:?}")
        }
        None => format!("expected {expected}, found the end of the line"),
    }
}

/// The remaining words of a line.
struct Words<'a>(Peekable<SplitWhitespace<'a>>);

impl<'a> Words<'a> {
    fn take<T>(&mut self, expected: &str, read: fn(&'a str) -> Option<T>) -> Result<T, String> {
        let word = self.0.next();
        word.and_then(read).ok_or_else(|| unexpected(expected, word))
    }

    fn action(&mut self, first: &str) -> Result<Action, String> {
        Ok(match first {
            "replay" => Action::Replay(self.take("a message such as m3", message)?),
            "crash" => Action::Crash(self.take(LANES, lane)?),
            "restart" => Action::Restart(self.node()?),
            "damage" => Action::Damage(self.node()?, self.key_or_lock()?),
            "timeout" => Action::Timeout(self.take("ann, bob, cleo or repair", proposer)?),
            "wait" => {
                let expected = format!("a time such as 200ms or 10s, up to {}s", MAX_WAIT_MS / 1_000);
                Action::Wait {
                    ms: self.take(&expected, duration_ms)?,
                }
            }
            "handoff" => Action::Repair(Job::Handoff, self.key_or_lock()?),
            "collect" => Action::Repair(Job::Collect, self.key_or_lock()?),
            "restore" => Action::Repair(Job::Restore(self.node()?), self.key_or_lock()?),
            _ => match proposer(first) {
                None | Some(ProposerId::REPAIR) => return Err(unexpected(FIRST_WORDS, Some(first))),
                Some(client) if self.skip("retry") => Action::Retry(client),
                Some(client) => Action::Request(client, self.request()?),
            },
        })
    }

    fn request(&mut self) -> Result<ClientRequest, String> {
        let (name, verb) = match self.0.next() {
            Some("get") => (self.name()?, Verb::Get),
            Some("delete") => (self.name()?, Verb::Delete),
            Some("incr") => (self.name()?, Verb::Incr),
            Some("lock") => (self.name()?, Verb::Lock),
            Some("unlock") => (self.name()?, Verb::Unlock),
            Some("put") => {
                let (name, value) = (self.name()?, self.value("a value")?);
                let put = if self.skip("fenced") {
                    Verb::FencedPut
                } else {
                    Verb::Put
                };
                (name, put(value))
            }
            Some("cas") => {
                let name = self.name()?;
                let expected = if self.skip("none") {
                    None
                } else {
                    Some(self.value("none or an old value")?)
                };
                let new = self.value("a new value")?;
                (name, Verb::Cas { expected, new })
            }
            other => return Err(unexpected(VERBS, other)),
        };
        let key = match verb {
            Verb::Lock | Verb::Unlock => Key::lock(name),
            _ => Key::data(name),
        };
        Ok(ClientRequest { key, verb })
    }

    fn message_action(&mut self, action: fn(MessageId) -> Action) -> Result<Instruction, String> {
        let word = self.0.next();
        if let Some(id) = word.and_then(message) {
            return Ok(Instruction::Action(action(id)));
        }
        let expected = "a message such as m3, or a sender and a receiver such as ann n1";
        let from = word.and_then(lane).ok_or_else(|| unexpected(expected, word))?;
        let to = self.take(LANES, lane)?;
        Ok(Instruction::OnOldest { from, to, action })
    }

    fn scope(&mut self) -> Result<Scope, String> {
        let mut scope = Scope::default();
        while self.0.peek().is_some() {
            match self.take(LANES, lane)? {
                Lane::Proposer(proposer) => scope.proposers.push(proposer),
                Lane::Node(node) => scope.nodes.push(node),
            }
        }
        Ok(scope)
    }

    /// Consumes the next word if it is `word`.
    fn skip(&mut self, word: &str) -> bool {
        self.0.next_if(|next| *next == word).is_some()
    }

    fn node(&mut self) -> Result<NodeId, String> {
        self.take("n1, n2 or n3", |word| {
            NodeId::ALL
                .into_iter()
                .find(|node| node.name().eq_ignore_ascii_case(word))
        })
    }

    fn name(&mut self) -> Result<&'a str, String> {
        self.take(
            &format!("a name of up to {MAX_KEY_CHARS} letters, digits, - and _"),
            name,
        )
    }

    fn key_or_lock(&mut self) -> Result<Key, String> {
        self.take("a key such as x, or a lock such as lock:door", |word| {
            match word.strip_prefix(LOCK_PREFIX) {
                Some(lock) => name(lock).map(Key::lock),
                None => name(word).map(Key::data),
            }
        })
    }

    fn value(&mut self, expected: &str) -> Result<u32, String> {
        self.take(&format!("{expected} from 0 to {MAX_VALUE}"), |word| {
            word.parse().ok().filter(|value| *value <= MAX_VALUE)
        })
    }
}

fn name(word: &str) -> Option<&str> {
    let is_plain = word.chars().all(|c| c.is_alphanumeric() || c == '-' || c == '_');
    (is_plain && (1..=MAX_KEY_CHARS).contains(&word.chars().count())).then_some(word)
}

fn lane(word: &str) -> Option<Lane> {
    Lane::all().find(|lane| lane.name().eq_ignore_ascii_case(word))
}

fn proposer(word: &str) -> Option<ProposerId> {
    ProposerId::ALL
        .into_iter()
        .find(|proposer| proposer.name().eq_ignore_ascii_case(word))
}

fn message(word: &str) -> Option<MessageId> {
    word.strip_prefix('m')?.parse().ok().map(MessageId)
}

fn duration_ms(word: &str) -> Option<u64> {
    let ms = match word.strip_suffix("ms") {
        Some(ms) => ms.parse().ok()?,
        None => word.strip_suffix('s')?.parse::<u64>().ok()?.checked_mul(1_000)?,
    };
    (ms <= MAX_WAIT_MS).then_some(ms)
}

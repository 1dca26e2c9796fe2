//! The parser: one instruction per line, with words separated by any white space. Only the names of keys are case-sensitive.

use std::iter::Peekable;
use std::mem;
use std::str::SplitWhitespace;

use register::Key;

use crate::error::SyntaxError;
use crate::names::{Lane, MessageId, NodeId, ProposerId};
use crate::script::{
    Action, ClientRequest, Goal, Instruction, Job, LOCK_PREFIX, MAX_VALUE, MOVES, Scope, Script, Subject, Task, Verb,
};
use crate::switch::Switch;
use crate::text::{Text, text};
use crate::trace::LineError;

/// The largest script.
pub const MAX_SCRIPT_BYTES: usize = 16 * 1024;
/// A key appears in every message's label.
const MAX_KEY_CHARS: usize = 12;
/// A challenge's name becomes that of a file.
const MAX_CHALLENGE_CHARS: usize = 40;
/// Far longer than any timer or lease.
const MAX_WAIT_MS: u64 = 3_600_000;
/// An error quotes at most this much of a word.
const MAX_QUOTED_CHARS: usize = 40;

const FIRST_WORDS: &str = "a client (ann, bob or cleo), run, deliver, drop, replay, crash, restart, damage, timeout, deadline, wait, \
    handoff, collect, restore, title, about, hint or note";
const VERBS: &str = "get, put, delete, cas, incr, lock, unlock or retry";
const LANES: &str = "ann, bob, cleo, repair, n1, n2 or n3";
const RESPONSES: [&str; 6] = ["ok", "none", "failed", "rejected", "unknown", "unavailable"];

/// Lines that begin with `with` or `without` are left out unless they apply to a run `without` this rule.
pub(crate) fn parse(source: &str, without: Option<Switch>) -> Result<Script, LineError> {
    let lines = lines(source)?;
    let numbered = (1..).zip(lines.iter().map(|line| line.trim()));
    let mut lines = numbered.filter(|(_, content)| !content.is_empty()).peekable();
    let (mut script, mut left_out) = (Script::default(), Script::default());
    let mut code_lines = Vec::new();
    while let Some((line, content)) = lines.next() {
        let error = |error: SyntaxError| LineError::new(line, error.to_string());
        let (applies, content) = condition(content, script.subject, without).map_err(error)?;
        let script = if applies { &mut script } else { &mut left_out };
        let (word, en) = split_first_word(content);
        match word.as_str() {
            "title" | "about" | "hint" | "note" if en.is_empty() => {
                return Err(error(SyntaxError::MissingText { keyword: word }));
            }
            "title" | "about" | "hint" | "note" => {
                let translation = lines.next_if(
                    |(_, next)| matches!(split_first_word(next), (word, it) if word == "it" && !it.is_empty()),
                );
                let it = translation.map_or(en, |(_, next)| split_first_word(next).1);
                let text: Text = text!("{en}", "{it}");
                match word.as_str() {
                    "title" => text.append_to(&mut script.title),
                    "about" => text.append_to(&mut script.about),
                    // A hint is no part of a run. Its reader finds it in the script, and so does the page.
                    "hint" => {}
                    _ => script.instructions.push((line, Instruction::Note(text))),
                }
            }
            "it" => {
                return Err(error(missing_context("it", "a text, and a title, about, hint or note in the line above")));
            }
            _ => {
                let code = content.split_once('#').map_or(content, |(code, _comment)| code);
                if !code.is_empty() {
                    code_lines.push((line, code.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase()));
                    add_line(script, line, code, &code_lines).map_err(error)?;
                }
            }
        }
    }
    let Task { without, goals, allowed, definition, .. } = &script.task;
    if definition.is_empty() && (without.is_some() || !goals.is_empty() || !allowed.is_empty()) {
        let last = code_lines.last().map_or(1, |(line, _)| *line);
        return Err(LineError::new(
            last,
            "remove, goal and allow define a challenge; expected the line \"start\" after its setup",
        ));
    }
    Ok(script)
}

/// Whether a line applies to this run, and the line without its condition.
fn condition(line: &str, subject: Subject, without: Option<Switch>) -> Result<(bool, &str), SyntaxError> {
    let (word, rest) = split_first_word(line);
    match (word.as_str(), subject) {
        ("with" | "without", Subject::WithAndWithout(rule)) if !rest.is_empty() => {
            Ok(((word == "without") == (without == Some(rule)), rest))
        }
        ("with" | "without", _) => Err(missing_context(
            &word,
            "an instruction after it, and \"rule NAME\" in an earlier line; a challenge removes a rule with \"remove NAME\"",
        )),
        _ => Ok((true, line)),
    }
}

/// Splits at any line end, and checks size and characters.
fn lines(source: &str) -> Result<Vec<String>, LineError> {
    let head = &source[..source.floor_char_boundary(MAX_SCRIPT_BYTES)];
    let text = head.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let lines: Vec<String> = text.split(['\n', '\r']).map(str::to_owned).collect();
    if source.len() > MAX_SCRIPT_BYTES {
        let message = format!("the script has {} bytes, expected at most {MAX_SCRIPT_BYTES}", source.len());
        return Err(LineError { line: lines.len(), message });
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

/// The first word in lower case, and the rest.
fn split_first_word(line: &str) -> (String, &str) {
    let (word, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    (word.to_ascii_lowercase(), rest.trim_start())
}

/// `code_lines` are all lines so far, including this one.
fn add_line(script: &mut Script, line: usize, code: &str, code_lines: &[(usize, String)]) -> Result<(), SyntaxError> {
    let mut words = Words(code.split_whitespace().peekable());
    let (first, task) = (words.0.next().unwrap_or_default(), &mut script.task);
    match first.to_ascii_lowercase().as_str() {
        "challenge" | "remove" | "goal" | "then" | "allow" | "start" if !task.definition.is_empty() => {
            return Err(unexpected("only moves after \"start\"", Some(first)));
        }
        "challenge" if code_lines.len() > 1 => {
            return Err(SyntaxError::MisplacedChallenge);
        }
        "challenge" => {
            let expected = format!("a name of up to {MAX_CHALLENGE_CHARS} letters, digits, - and _");
            let name = words.take(&expected, |word| plain(word, MAX_CHALLENGE_CHARS))?;
            (task.name, task.start_line) = (Some(name.to_lowercase()), line);
        }
        "remove" if task.without.is_some() => return Err(SyntaxError::DuplicateRemove),
        "remove" => task.without = Some(words.switch()?),
        "goal" => task.goals.push(words.goal()?),
        "then" if matches!(task.goals.last(), Some(Goal::Returns { .. })) => {
            task.goals.push(words.response_goal(true)?)
        }
        "then" => return Err(missing_context("then", "a goal with a response before it")),
        "allow" => {
            let (verb, limit) = words.allowance()?;
            if task.allowed.insert(verb, limit).is_some() {
                return Err(SyntaxError::DuplicateAllow { verb });
            }
        }
        "start" if task.name.is_none() || task.goals.is_empty() => {
            return Err(missing_context("start", "\"challenge NAME\" and a goal before it; \"restart\" starts a node"));
        }
        "start" => {
            task.setup = mem::take(&mut script.instructions);
            (task.start_line, task.definition) = (line, code_lines.to_vec());
        }
        "rule" if words.skip("none") => script.subject = Subject::AllRules,
        "rule" => script.subject = Subject::WithAndWithout(words.switch()?),
        _ => script.instructions.push((line, words.instruction(first)?)),
    }
    match words.0.next() {
        None => Ok(()),
        extra => Err(unexpected("the end of the line", extra)),
    }
}

fn unexpected(expected: &str, found: Option<&str>) -> SyntaxError {
    let expected = expected.to_owned();
    match found.map(|word| word.chars().take(MAX_QUOTED_CHARS).collect()) {
        Some(found) => SyntaxError::UnexpectedWord { expected, found },
        None => SyntaxError::UnexpectedEnd { expected },
    }
}

fn missing_context(keyword: &str, needs: &'static str) -> SyntaxError {
    let keyword = keyword.to_owned();
    SyntaxError::MissingContext { keyword, needs }
}

/// The remaining words of a line.
struct Words<'a>(Peekable<SplitWhitespace<'a>>);

impl<'a> Words<'a> {
    fn take<T>(&mut self, expected: &str, read: fn(&'a str) -> Option<T>) -> Result<T, SyntaxError> {
        let word = self.0.next();
        word.and_then(read).ok_or_else(|| unexpected(expected, word))
    }

    fn switch(&mut self) -> Result<Switch, SyntaxError> {
        let names: Vec<_> = Switch::ALL.iter().map(|switch| switch.rule().name).collect();
        self.take(&format!("one of {}", names.join(", ")), |word| word.to_ascii_lowercase().parse().ok())
    }

    fn goal(&mut self) -> Result<Goal, SyntaxError> {
        if self.skip("violation") {
            return Ok(Goal::Violation);
        }
        if !matches!(self.0.peek().copied().and_then(lane), Some(Lane::Node(_))) {
            return self.response_goal(false);
        }
        let node = self.node()?;
        self.keyword("holds")?;
        Ok(Goal::Holds { node, key: Key::data(self.name()?), value: self.value("a value")? })
    }

    fn response_goal(&mut self, follows: bool) -> Result<Goal, SyntaxError> {
        let client = self.0.next_if(|word| proposer(word).is_some_and(|id| id != ProposerId::REPAIR));
        let mut words: Vec<_> = client.map(str::to_ascii_lowercase).into_iter().collect();
        words.extend(self.skip("retry").then(|| "retry".to_owned()));
        let target = self.request()?;
        words.push(target.to_string());
        self.keyword("returns")?;
        let response = self.take(&format!("a number or one of {}", RESPONSES.join(", ")), |word| {
            let number = word.parse::<u32>().ok().map(|number| number.to_string());
            number.or_else(|| one_of(&RESPONSES, word).map(str::to_owned))
        })?;
        Ok(Goal::Returns { follows, request: words.join(" "), target, response })
    }

    fn allowance(&mut self) -> Result<(&'static str, Option<usize>), SyntaxError> {
        let verb = self.take(&format!("one of {}", MOVES.join(", ")), |word| one_of(MOVES, word))?;
        let limit = self.0.peek().is_some().then(|| self.take("a number of moves", |word| word.parse().ok()));
        Ok((verb, limit.transpose()?))
    }

    fn instruction(&mut self, first: &str) -> Result<Instruction, SyntaxError> {
        match first.to_ascii_lowercase().as_str() {
            "run" => self.scope().map(Instruction::Run),
            "deliver" => self.message_action(Action::Deliver),
            "drop" => self.message_action(Action::Drop),
            _ => self.action(first).map(Instruction::Action),
        }
    }

    fn action(&mut self, first: &str) -> Result<Action, SyntaxError> {
        Ok(match first.to_ascii_lowercase().as_str() {
            "replay" => Action::Replay(self.take("a message such as m3", message)?),
            "crash" => Action::Crash(self.take(LANES, lane)?),
            "restart" => Action::Restart(self.node()?),
            "damage" => Action::Damage(self.node()?, self.key_or_lock()?),
            "timeout" => Action::Timeout(self.take("ann, bob, cleo or repair", proposer)?),
            "deadline" => Action::Deadline(self.take("ann, bob, cleo or repair", proposer)?),
            "wait" => {
                let expected = format!("a time such as 200ms or 10s, up to {}s", MAX_WAIT_MS / 1_000);
                Action::Wait { ms: self.take(&expected, duration_ms)? }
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

    fn request(&mut self) -> Result<ClientRequest, SyntaxError> {
        let word = self.0.next();
        let (name, verb) = match word.map(str::to_ascii_lowercase).as_deref() {
            Some("get") => (self.name()?, Verb::Get),
            Some("delete") => (self.name()?, Verb::Delete),
            Some("incr") => (self.name()?, Verb::Incr),
            Some("lock") => (self.name()?, Verb::Lock),
            Some("unlock") => (self.name()?, Verb::Unlock),
            Some("put") => {
                let (name, value) = (self.name()?, self.value("a value")?);
                let put = if self.skip("fenced") { Verb::FencedPut } else { Verb::Put };
                (name, put(value))
            }
            Some("cas") => {
                let name = self.name()?;
                let expected = if self.skip("none") { None } else { Some(self.value("none or an old value")?) };
                let new = self.value("a new value")?;
                (name, Verb::Cas { expected, new })
            }
            _ => return Err(unexpected(VERBS, word)),
        };
        let key = match verb {
            Verb::Lock | Verb::Unlock => Key::lock(name),
            _ => Key::data(name),
        };
        Ok(ClientRequest { key, verb })
    }

    fn message_action(&mut self, action: fn(MessageId) -> Action) -> Result<Instruction, SyntaxError> {
        let word = self.0.next();
        if let Some(id) = word.and_then(message) {
            return Ok(Instruction::Action(action(id)));
        }
        let expected = "a message such as m3, or a sender and a receiver such as ann n1";
        let from = word.and_then(lane).ok_or_else(|| unexpected(expected, word))?;
        let to = self.take(LANES, lane)?;
        Ok(Instruction::OnOldest { from, to, action })
    }

    fn scope(&mut self) -> Result<Scope, SyntaxError> {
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
        self.0.next_if(|next| next.eq_ignore_ascii_case(word)).is_some()
    }

    fn keyword(&mut self, word: &str) -> Result<(), SyntaxError> {
        self.skip(word).then_some(()).ok_or_else(|| unexpected(&format!("{word:?}"), self.0.next()))
    }

    fn node(&mut self) -> Result<NodeId, SyntaxError> {
        self.take("n1, n2 or n3", |word| NodeId::ALL.into_iter().find(|node| node.name().eq_ignore_ascii_case(word)))
    }

    fn name(&mut self) -> Result<&'a str, SyntaxError> {
        self.take(&format!("a name of up to {MAX_KEY_CHARS} letters, digits, - and _"), name)
    }

    fn key_or_lock(&mut self) -> Result<Key, SyntaxError> {
        self.take("a key such as x, or a lock such as lock:door", |word| {
            match word.split_at_checked(LOCK_PREFIX.len()) {
                Some((prefix, lock)) if prefix.eq_ignore_ascii_case(LOCK_PREFIX) => name(lock).map(Key::lock),
                _ => name(word).map(Key::data),
            }
        })
    }

    fn value(&mut self, expected: &str) -> Result<u32, SyntaxError> {
        self.take(&format!("{expected} from 0 to {MAX_VALUE}"), |word| {
            word.parse().ok().filter(|value| *value <= MAX_VALUE)
        })
    }
}

fn one_of(words: &[&'static str], word: &str) -> Option<&'static str> {
    words.iter().copied().find(|known| known.eq_ignore_ascii_case(word))
}

fn name(word: &str) -> Option<&str> {
    plain(word, MAX_KEY_CHARS)
}

fn plain(word: &str, max_chars: usize) -> Option<&str> {
    let is_plain = word.chars().all(|c| c.is_alphanumeric() || c == '-' || c == '_');
    (is_plain && (1..=max_chars).contains(&word.chars().count())).then_some(word)
}

fn lane(word: &str) -> Option<Lane> {
    Lane::all().find(|lane| lane.name().eq_ignore_ascii_case(word))
}

fn proposer(word: &str) -> Option<ProposerId> {
    ProposerId::ALL.into_iter().find(|proposer| proposer.name().eq_ignore_ascii_case(word))
}

fn message(word: &str) -> Option<MessageId> {
    word.strip_prefix(['m', 'M'])?.parse().ok().map(MessageId)
}

fn duration_ms(word: &str) -> Option<u64> {
    let word = word.to_ascii_lowercase();
    let ms = match word.strip_suffix("ms") {
        Some(ms) => ms.parse().ok()?,
        None => word.strip_suffix('s')?.parse::<u64>().ok()?.checked_mul(1_000)?,
    };
    (ms <= MAX_WAIT_MS).then_some(ms)
}

//! A challenge is a script with goals, allowed moves and a setup. A solution continues it after its line `start`.
//!
//! Only the moves are taken from a solution. All else comes from the challenge's own text, so editing a copy gains nothing.

use std::borrow::Cow;

use schemars::JsonSchema;
use serde::Serialize;

use crate::parse::parse;
use crate::script::{Script, embed};
use crate::text::{Text, text};
use crate::trace::LineError;

const SCRIPTS: &[(&str, &str)] = embed!("challenges":
    "three-copies", "older-wins", "unknown-put", "back-in-time", "unaware-winner", "late-result", "split-brain", "expired-holder",
    "resurrection"
);

/// A task that is solved by playing the network.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioChallenge")]
pub struct Challenge {
    /// Its id.
    pub name: String,
    /// Its heading.
    pub title: Text,
    /// Its source. A solution adds moves at the end.
    pub script: Cow<'static, str>,
}

impl Challenge {
    /// Reads a challenge's file.
    ///
    /// # Errors
    /// If it has a syntax error, or does not define a challenge.
    pub fn parse(script: impl Into<Cow<'static, str>>) -> Result<Self, LineError> {
        let script = script.into();
        let Script { title, task, .. } = parse(&script, None)?;
        let Some(name) = task.name.filter(|_| !task.goals.is_empty()) else {
            return Err(LineError::new(
                1,
                "expected a challenge, with the lines \"challenge NAME\", \"goal …\" and \"start\"",
            ));
        };
        let title = title.unwrap_or_else(|| text!("{name}", "{name}"));
        Ok(Self { name, title, script })
    }

    /// The name in a script's line `challenge`.
    ///
    /// # Errors
    /// If the script has a syntax error.
    pub fn named_in(script: &str) -> Result<Option<String>, LineError> {
        Ok(parse(script, None)?.task.name)
    }

    /// This challenge, continued with the moves of `solution`.
    pub(crate) fn with_moves(&self, solution: Script) -> Result<Script, LineError> {
        let mut script = parse(&self.script, None)?;
        let mut lines = script.task.definition.iter().zip(&solution.task.definition);
        if let Some(((_, expected), (line, found))) = lines.find(|(own, copy)| own.1 != copy.1) {
            let name = &self.name;
            let message = format!(
                "expected {expected:?} as in the challenge {name}, found {found:?}; moves go after \"start\", and a changed challenge needs a new name"
            );
            return Err(LineError::new(*line, message));
        }
        // Line numbers refer to the solution's file.
        let (own_start, start) = (script.task.start_line, solution.task.start_line);
        for (line, _) in &mut script.task.setup {
            *line = (*line + start).saturating_sub(own_start);
        }
        (script.task.start_line, script.instructions) = (start, solution.instructions);
        Ok(script)
    }
}

pub(crate) fn built_in() -> impl Iterator<Item = Challenge> {
    SCRIPTS.iter().map(|(_, script)| Challenge::parse(*script).expect("the tests solve every challenge"))
}

/// Completes a script that names a built-in challenge.
pub(crate) fn resolve(script: Script) -> Result<Script, LineError> {
    let Some(name) = &script.task.name else {
        return Ok(script);
    };
    match built_in().find(|challenge| challenge.name == *name) {
        Some(challenge) => challenge.with_moves(script),
        None if script.task.goals.is_empty() => {
            let names = built_in().map(|challenge| challenge.name).collect::<Vec<_>>().join(", ");
            let message = format!("expected a challenge with a goal, or one of {names}, found {name:?}");
            Err(LineError::new(script.task.start_line, message))
        }
        None => Ok(script),
    }
}

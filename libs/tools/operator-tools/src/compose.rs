//! Calls Compose: as `docker compose` if that exists, otherwise as `docker-compose`.

use std::process::{Command, Stdio};

use anyhow::bail;

/// The command for Compose, as separate words.
#[must_use]
pub fn words() -> Option<&'static [&'static str]> {
    const WAYS: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];
    let answers = |words: &&&[&str]| {
        let mut version = Command::new(words[0]);
        version.args(&words[1..]).arg("version");
        let status = version.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status();
        status.is_ok_and(|status| status.success())
    };
    WAYS.iter().find(answers).copied()
}

/// A command of Compose with these arguments.
///
/// # Errors
/// If neither command exists.
pub fn command(args: &[&str]) -> anyhow::Result<Command> {
    let Some(words) = words() else {
        bail!("neither `docker compose` nor `docker-compose` is installed");
    };
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).args(args);
    Ok(command)
}

//! The reference's tables of settings and flags are current. `UPDATE_GOLDEN=1 cargo test -p dronedispatch docs` renews them.

use std::path::{Path, PathBuf};

use clap::{Command, CommandFactory as _};
use dronedispatch::cli::Cli;

use crate::reference::{self, Parts};

const COMPOSE: &str = include_str!("../../../compose.yml");

/// A generated part of a page stands between `<!-- generated: NAME -->` and [`END`].
const BEGIN: &str = "<!-- generated: ";
const END: &str = "<!-- end -->";

/// The programs and their settings.
pub(crate) fn programs() -> Vec<(&'static str, Command)> {
    let up = Cli::command().find_subcommand("up").unwrap().clone();
    vec![
        ("kvstore", kvstore::Config::command()),
        ("kvfront", kvfront::Config::command()),
        ("gateway", gateway::Config::command()),
        ("lb", lb::Config::command()),
        ("dispatcher", dispatcher::Config::command()),
        ("drone-sim", drone_sim::Config::command()),
        ("distributor", distributor::Config::command()),
        ("workflow", workflow::Config::command()),
        ("ordergen", ordergen::Config::command()),
        ("dronedispatch", up),
    ]
}

fn page(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference").join(name)
}

/// Checks that a page has each of these parts once, and returns it. With `UPDATE_GOLDEN`, it writes them first.
fn check(name: &str, mut parts: Parts) -> String {
    let stored = std::fs::read_to_string(page(name)).unwrap();
    let mut pieces = stored.split(BEGIN);
    let mut current = pieces.next().unwrap().to_owned();
    for piece in pieces {
        let (part, _) = piece.split_once(" -->").unwrap();
        let (_, written) = piece.split_once(END).unwrap_or_else(|| panic!("{name}: {part} lacks {END}"));
        let tables = parts.remove(part).unwrap_or_else(|| panic!("{name}: {part} is unknown or repeated"));
        current += &format!("{BEGIN}{part} -->\n\n{tables}\n{END}{written}");
    }
    assert!(parts.is_empty(), "{name} needs a section with `{BEGIN}NAME -->` and `{END}` for {:?}", parts.keys());
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(page(name), &current).unwrap();
    } else {
        let difference = current.lines().zip(stored.lines()).find(|(new, old)| new != old);
        assert!(
            current == stored,
            "renew {name} with `UPDATE_GOLDEN=1 cargo test -p dronedispatch docs`: {difference:#?}"
        );
    }
    current
}

#[test]
fn settings_are_those_of_the_programs_and_of_compose() {
    let settings = check("settings.md", reference::settings(&programs()));
    let lines = COMPOSE.lines().filter(|line| !line.trim_start().starts_with('#'));
    let values =
        lines.flat_map(|line| line.split("${").skip(1)).filter_map(|rest| rest.split_once('}')?.0.split_once(":-"));
    for (variable, default) in values {
        let marked = [variable, default].map(|word| format!("`{word}`"));
        let is_there = settings.lines().any(|line| marked.iter().all(|word| line.contains(word)));
        assert!(is_there, "{variable} of compose.yml, by default {default}, is not on the page");
    }
}

#[test]
fn commands_have_their_flags() {
    let cli = Cli::command();
    // The flags of these two are settings.
    let commands: Vec<_> =
        cli.get_subcommands().filter(|command| !["up", "ordergen"].contains(&command.get_name())).collect();
    check("cli.md", reference::commands(&commands));
}

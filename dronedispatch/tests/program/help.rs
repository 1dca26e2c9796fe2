//! `-h` of every program and subcommand is short, and omits no flag or command.

use clap::{Command, CommandFactory as _};
use dronedispatch::cli::{COMMAND_GROUPS, Cli};
use service::settings::help::lay_out;

use crate::docs::programs;
use crate::{program, run};

/// One tall terminal, or two small ones.
const LINES_MAX: usize = 64;
const COLUMNS: usize = 100;

fn check(root: &Command, command: &Command, path: &[&str]) {
    let [short, long] = ["-h", "--help"].map(|flag| {
        let args = path.iter().copied().chain([flag]);
        root.clone().try_get_matches_from(args).unwrap_err().to_string()
    });
    assert!(short.lines().count() <= LINES_MAX, "{path:?} -h is too long:\n{short}");
    for arg in command.get_arguments().filter(|arg| !arg.is_hide_set()) {
        let Some(name) = arg.get_long() else { continue };
        let flag = format!("--{name}");
        let is_named = short.split([' ', '\n', '[', '=']).any(|word| word == flag);
        assert!(is_named, "{path:?} -h lacks {flag}");
        let unwrapped = |text: &str| text.split_whitespace().collect::<String>();
        let description = arg.get_help().map(ToString::to_string).unwrap_or_default();
        let is_described = unwrapped(&long).contains(&unwrapped(&description));
        assert!(is_described, "{path:?} --help does not describe {flag}");
    }
    for sub in command.get_subcommands() {
        let name = sub.get_name();
        assert_eq!(short.matches(&format!("\n  {name} ")).count(), 1, "{name}:\n{short}");
        check(root, sub, &[path, &[name]].concat());
    }
}

#[test]
fn short_help_is_short_and_complete() {
    let services = programs().into_iter().map(|(_, command)| command);
    for command in services.chain([Cli::command()]) {
        let root = lay_out(command.clone().term_width(COLUMNS), COMMAND_GROUPS);
        check(&root, &command, &[command.get_name()]);
    }
}

#[test]
fn long_lists_of_commands_are_grouped() {
    for args in [&["-h"][..], &["kv", "-h"], &["webhooks", "--help"], &["help", "workflow"]] {
        let (help, _, code) = run(&mut program(args));
        assert_eq!(code, Some(0));
        assert!(help.contains("COMMAND") && !help.contains("\nCommands:"), "{help}");
        assert!(!help.contains('\x1b'), "{help:?}");
    }
}

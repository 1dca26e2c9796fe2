//! Every released command still takes its flags, and reads the same variables. Only add to `released_flags.json`.

use std::collections::BTreeMap;

use clap::{Arg, Command, CommandFactory as _};
use dronedispatch::cli::Cli;

use crate::docs::programs;
use crate::{program, run};

/// By command, each flag and its variable.
type Released = BTreeMap<String, BTreeMap<String, Option<String>>>;

fn is_named(arg: &Arg, flag: &str) -> bool {
    let mut names = arg.get_all_aliases().into_iter().flatten().chain(arg.get_long());
    names.any(|name| flag.strip_prefix("--") == Some(name))
}

#[test]
fn released_flags_and_variables_remain() {
    let released: Released = serde_json::from_str(include_str!("released_flags.json")).unwrap();
    let mut roots: BTreeMap<_, _> = programs().into_iter().collect();
    roots.insert("dronedispatch", Cli::command());
    // Building passes global flags on to the subcommands.
    roots.values_mut().for_each(Command::build);
    let mut lost = Vec::new();
    for (path, flags) in &released {
        let mut words = path.split(' ');
        let root = &roots[words.next().unwrap()];
        let command = words.try_fold(root, Command::find_subcommand).expect(path);
        for (flag, variable) in flags {
            match (command.get_arguments().find(|arg| is_named(arg, flag)), variable) {
                (None, _) => lost.push(format!("{path} {flag}")),
                (Some(arg), Some(name)) if arg.get_env() != Some(name.as_ref()) => lost.push(format!("{path}: {name}")),
                _ => {}
            }
        }
    }
    assert!(lost.is_empty(), "no longer accepted: {lost:#?}");
}

#[test]
fn a_secret_after_a_subcommand_of_ring_is_used() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let before = run(&mut program(&["ring", "--secret", "short", "status", "--url", &url]));
    let after = run(&mut program(&["ring", "status", "--secret", "short", "--url", &url]));
    assert!(before.1.contains("SECRET"), "{before:?}");
    assert_eq!(after, before);
}

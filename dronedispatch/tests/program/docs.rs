//! Compares the manual's pages of settings and commands with the programs: every flag and variable is
//! documented with its default, and no others are.

use clap::{Arg, Command, CommandFactory as _};
use dronedispatch::cli::Cli;

const SETTINGS: &str = include_str!("../../../docs/reference/settings.md");
const COMMANDS: &str = include_str!("../../../docs/reference/cli.md");
const COMPOSE: &str = include_str!("../../../compose.yml");

/// Commands whose flags are on separate pages.
const ELSEWHERE: [&str; 3] = ["up", "bench", "completions"];

/// A line of a table of settings.
struct Row {
    variable: String,
    flag: String,
    default: String,
    programs: Vec<String>,
}

impl Row {
    fn is(&self, program: &str, arg: &Arg) -> bool {
        self.programs.iter().any(|name| name == program) && self.flag == flag(arg) && self.variable == variable(arg)
    }
}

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

/// The variable and the flag of a cell that names one or both. An omitted flag follows from the variable.
fn variable_and_flag(cell: &str) -> (String, String) {
    let text = cell.replace('`', "");
    if let Some((variable, flag)) = text.split_once(", ") {
        return (variable.to_owned(), flag.to_owned());
    }
    if text.starts_with("--") {
        return (String::new(), text);
    }
    let flag = format!("--{}", text.to_lowercase().replace('_', "-"));
    (text, flag)
}

/// The lines of all tables whose first column is "setting".
fn rows(page: &str) -> Vec<Row> {
    let (mut heading, mut columns, mut rows) = ("", Vec::new(), Vec::new());
    for line in page.lines() {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        match *cells {
            [text] => {
                heading = text.strip_prefix("## ").unwrap_or(heading);
                columns.clear();
            }
            [_, "setting", ..] => columns = cells,
            [_, setting, ..] if !columns.is_empty() && !setting.starts_with("--") => {
                let (variable, flag) = variable_and_flag(setting);
                let cell = |name| Some(cells[columns.iter().position(|column| *column == name)?]);
                rows.push(Row {
                    variable,
                    flag,
                    default: cell("default").unwrap().to_owned(),
                    programs: cell("programs")
                        .unwrap_or(heading)
                        .split(", ")
                        .flat_map(names)
                        .collect(),
                });
            }
            _ => {}
        }
    }
    rows
}

/// The programs that a word in a cell stands for.
fn names(cell: &str) -> Vec<String> {
    let all = programs().into_iter().map(|(name, _)| name.to_owned());
    match cell {
        "all" => all.filter(|name| name != "dronedispatch").collect(),
        "servers" => all
            .filter(|name| name != "dronedispatch" && name != "ordergen")
            .collect(),
        _ => vec![cell.replace('`', "")],
    }
}

fn flag(arg: &Arg) -> String {
    format!("--{}", arg.get_long().unwrap_or_default())
}

fn variable(arg: &Arg) -> String {
    arg.get_env().unwrap_or_default().to_string_lossy().into_owned()
}

/// Whether a text has each default of this setting, marked as code.
fn has_default(text: &str, arg: &Arg) -> bool {
    let mut defaults = arg.get_default_values().iter().map(|value| value.to_string_lossy());
    defaults.all(|value| value.is_empty() || text.contains(&format!("`{value}`")))
}

#[test]
fn settings_are_those_of_the_programs() {
    let (rows, programs) = (rows(SETTINGS), programs());
    for (program, command) in &programs {
        for arg in command.get_arguments() {
            let row = rows.iter().find(|row| row.is(program, arg));
            let named = format!("{} ({}) of {program}", variable(arg), flag(arg));
            let row = row.unwrap_or_else(|| panic!("{named} is not on the page"));
            assert!(has_default(&row.default, arg), "{named} has another default");
        }
    }
    for row in &rows {
        for name in &row.programs {
            let program = programs.iter().find(|(program, _)| program == name);
            let (_, command) = program.unwrap_or_else(|| panic!("{name} is no program"));
            let exists = command.get_arguments().any(|arg| row.is(name, arg));
            assert!(exists, "{name} has no {} ({})", row.variable, row.flag);
        }
    }
}

#[test]
fn settings_have_the_defaults_of_compose() {
    let lines = COMPOSE.lines().filter(|line| !line.trim_start().starts_with('#'));
    let values = lines
        .flat_map(|line| line.split("${").skip(1))
        .filter_map(|rest| rest.split_once('}')?.0.split_once(":-"));
    for (variable, default) in values {
        let marked = [variable, default].map(|word| format!("`{word}`"));
        let is_there = SETTINGS
            .lines()
            .any(|line| marked.iter().all(|word| line.contains(word)));
        assert!(
            is_there,
            "{variable} of compose.yml, by default {default}, is not on the page"
        );
    }
}

/// The flags of a command and of those below it.
fn flags(command: &Command) -> Vec<&Arg> {
    let own = command.get_arguments().filter(|arg| arg.get_long().is_some());
    own.chain(command.get_subcommands().flat_map(flags)).collect()
}

#[test]
fn commands_have_their_flags() {
    let cli = Cli::command();
    for command in cli
        .get_subcommands()
        .filter(|command| !ELSEWHERE.contains(&command.get_name()))
    {
        let name = command.get_name();
        let section = COMMANDS
            .split("\n## ")
            .find_map(|section| section.strip_prefix(&format!("{name}\n")));
        let section = section.unwrap_or_else(|| panic!("{name} has no section"));
        let (flags, tables) = (flags(command), section.lines().filter(|line| line.starts_with("| `-")));
        for arg in &flags {
            let marked = format!("`{}`", flag(arg));
            // Flags that many commands share are documented once, before the first section.
            let common = COMMANDS.lines().take_while(|line| !line.starts_with("## "));
            let is_there = tables
                .clone()
                .chain(common)
                .any(|line| line.contains(&marked) && has_default(line, arg));
            assert!(is_there, "{name} {marked} is not there with its default");
        }
        for word in tables.flat_map(|line| line.split('|').nth(1).unwrap().split('`')) {
            let exists = !word.starts_with("--") || flags.iter().any(|arg| flag(arg) == word);
            assert!(exists, "{name} has no {word}");
        }
    }
}

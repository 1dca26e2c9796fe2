//! Generates the reference's Markdown tables from clap's description of the programs.

use std::any::TypeId;
use std::collections::BTreeMap;

use clap::{Arg, Command};

/// An argument that so many programs or commands have is listed once, in a common table.
const COMMON_FROM: usize = 3;

/// The Markdown of each generated part of a page, by its name.
pub(crate) type Parts = BTreeMap<String, String>;

#[derive(Clone, PartialEq)]
struct Row {
    name: String,
    default: String,
    meaning: String,
    heading: Option<String>,
}

/// The parts of `settings.md`: `common`, `security`, and one for each program.
pub(crate) fn settings(programs: &[(&str, Command)]) -> Parts {
    let rows = programs.iter().flat_map(|(program, command)| {
        visible(command).map(move |arg| (Row::new(setting_name(arg), arg), format!("`{program}`")))
    });
    let all: Vec<_> = programs.iter().map(|(program, _)| format!("`{program}`")).collect();
    let (common, own): (Vec<_>, Vec<_>) = merge(rows).into_iter().partition(|(_, owners)| owners.len() >= COMMON_FROM);
    let mut parts = Parts::new();
    for (part, is_security) in [("common", false), ("security", true)] {
        let rows = common
            .iter()
            .filter(|(row, _)| (row.heading.as_deref() == Some("Security")) == is_security)
            .map(|(row, owners)| row.line(Some(&abbreviate(owners, &all))));
        parts.insert(part.to_owned(), table("setting | default | programs | meaning", rows));
    }
    for (program, command) in programs {
        let rows = visible(command).map(|arg| Row::new(setting_name(arg), arg));
        let rows = rows.filter(|row| own.iter().any(|(other, _)| other == row));
        let mut groups = merge(rows.map(|row| (row.heading.clone(), row.line(None))));
        groups.sort_by_key(|(heading, _)| heading.is_some());
        let lines = groups.into_iter().flat_map(|(heading, lines)| {
            let heading = heading.map(|heading| format!("**{heading}** | |"));
            heading.into_iter().chain(lines)
        });
        parts.insert((*program).to_owned(), table("setting | default | meaning", lines));
    }
    parts
}

/// The parts of `cli.md`: `common`, and one for each command.
pub(crate) fn commands(commands: &[&Command]) -> Parts {
    let rows = commands.iter().flat_map(|command| {
        let below = descendants(command, "").into_iter().flat_map(|(_, sub)| visible(sub));
        let args = visible(command).chain(below);
        args.map(move |arg| (Row::new(flag_name(arg), arg), format!("`{}`", command.get_name())))
    });
    let mut common = merge(rows);
    common.iter_mut().for_each(|(_, owners)| owners.dedup());
    common.retain(|(_, owners)| owners.len() >= COMMON_FROM);
    let lines = common.iter().map(|(row, owners)| row.line(Some(&owners.join(", "))));
    let mut parts = Parts::from([("common".to_owned(), table("flag | default | commands | meaning", lines))]);
    for command in commands {
        let is_common = |row: &Row| common.iter().any(|(other, _)| other == row);
        parts.insert(command.get_name().to_owned(), command_tables(command, is_common));
    }
    parts
}

/// The table of a command's subcommands, if it has any, and that of all their arguments.
fn command_tables(root: &Command, is_common: impl Fn(&Row) -> bool) -> String {
    let below = descendants(root, "");
    let own = visible(root).map(|arg| {
        let owner = if arg.is_global_set() { "all" } else { "none" };
        (Row::new(flag_name(arg), arg), owner.to_owned())
    });
    let of_subcommands = below
        .iter()
        .flat_map(|(path, sub)| visible(sub).map(move |arg| (Row::new(flag_name(arg), arg), format!("`{path}`"))));
    let rows = merge(own.chain(of_subcommands).filter(|(row, _)| !is_common(row)));
    if below.is_empty() {
        return table("argument | default | meaning", rows.iter().map(|(row, _)| row.line(None)));
    }
    let usages = below.iter().map(|(path, sub)| {
        let positionals = visible(sub).filter(|arg| arg.is_positional());
        let usage: String = positionals.map(|arg| format!(" {}", placeholder(arg))).collect();
        let about = sub.get_about().unwrap_or_else(|| panic!("{path} has no description"));
        format!("`{} {path}{usage}` | {}", root.get_name(), markdown(&about.to_string()))
    });
    let lines = rows.iter().map(|(row, owners)| row.line(Some(&owners.join(", "))));
    let arguments = table("argument | default | subcommands | meaning", lines);
    format!("{}\n{arguments}", table("command | meaning", usages))
}

/// All commands below this one, each with the words that select it.
fn descendants<'a>(command: &'a Command, prefix: &str) -> Vec<(String, &'a Command)> {
    let mut all = Vec::new();
    for sub in command.get_subcommands().filter(|sub| !sub.is_hide_set()) {
        let path = format!("{prefix}{}", sub.get_name());
        all.push((path.clone(), sub));
        all.extend(descendants(sub, &format!("{path} ")));
    }
    all
}

fn visible(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| !arg.is_hide_set())
}

impl Row {
    fn new(name: String, arg: &Arg) -> Self {
        let help = arg.get_long_help().or(arg.get_help());
        let mut meaning = help.unwrap_or_else(|| panic!("{name} has no description")).to_string();
        let values = arg.get_default_values().iter().map(|value| value.to_string_lossy());
        let values = values.filter(|value| !value.is_empty());
        let mut default = values.map(|value| format!("`{value}`")).collect::<Vec<_>>().join(", ");
        // A default that depends on other arguments is only in the text.
        if let Some((before, rest)) = meaning.split_once(" [default: ")
            && let Some((text, after)) = rest.split_once(']')
        {
            (default, meaning) = (markdown(text), format!("{before}{after}"));
        }
        if arg.is_required_set() {
            default = "required".to_owned();
        }
        Self {
            name,
            default,
            meaning: markdown(meaning.trim_end_matches('.')) + &choices(arg),
            heading: arg.get_help_heading().map(str::to_owned),
        }
    }

    fn line(&self, owners: Option<&str>) -> String {
        let cells = [Some(&*self.name), Some(&*self.default), owners, Some(&*self.meaning)];
        let cells = cells.into_iter().flatten().map(|cell| cell.replace('|', "\\|"));
        cells.collect::<Vec<_>>().join(" | ")
    }
}

/// The variable, and the flag unless it follows from the variable.
fn setting_name(arg: &Arg) -> String {
    let flag = arg.get_long().expect("settings are not positional");
    match arg.get_env().map(|variable| variable.to_string_lossy()) {
        Some(variable) if variable.to_lowercase().replace('_', "-") == flag => format!("`{variable}`"),
        Some(variable) => format!("`{variable}`, `--{flag}`"),
        None => format!("`--{flag}`"),
    }
}

fn flag_name(arg: &Arg) -> String {
    let first = match arg.get_long() {
        None => placeholder(arg),
        Some(flag) if !arg.get_action().takes_values() => format!("--{flag}"),
        Some(flag) if arg.is_require_equals_set() => format!("--{flag}[={}]", placeholder(arg)),
        Some(flag) => format!("--{flag} {}", placeholder(arg)),
    };
    let short = arg.get_short().map(|short| format!("-{short}"));
    let variable = arg.get_env().map(|variable| variable.to_string_lossy().into_owned());
    let names = [Some(first), short, variable].into_iter().flatten();
    names.map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

fn placeholder(arg: &Arg) -> String {
    let names = arg.get_value_names().unwrap_or_default();
    let mut text = names.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(" ");
    if arg.is_positional() && matches!(arg.get_action(), clap::ArgAction::Append) {
        text += "…";
    }
    if arg.is_last_set() {
        text = format!("-- {text}");
    }
    if arg.is_positional() && !arg.is_required_set() {
        text = format!("[{text}]");
    }
    text
}

/// The values of an enum, as a further sentence of the meaning.
fn choices(arg: &Arg) -> String {
    let values = arg.get_possible_values();
    let values = values.iter().filter(|value| !value.is_hide_set()).map(|value| {
        let help = value.get_help().map(|help| format!(": {}", markdown(&help.to_string())));
        format!("<br>`{}`{}", value.get_name(), help.unwrap_or_default())
    });
    if arg.get_action().takes_values() && arg.get_value_parser().type_id() != TypeId::of::<bool>() {
        values.collect()
    } else {
        String::new()
    }
}

/// A help text as one line of Markdown.
fn markdown(help: &str) -> String {
    let line = help.split_whitespace().collect::<Vec<_>>().join(" ");
    let spans = line.split('`').enumerate().map(|(index, span)| match index % 2 {
        0 => span.split(' ').map(mark_up).collect::<Vec<_>>().join(" "),
        _ => span.to_owned(),
    });
    spans.collect::<Vec<_>>().join("`")
}

/// Links a page of the manual, and marks variables, flags, URLs and patterns as code.
fn mark_up(word: &str) -> String {
    let bare = word.trim_start_matches('(').trim_end_matches(['.', ',', ';', ':', ')']);
    let is_code =
        bare.starts_with("--") || bare.contains("//") || bare != "=" && bare.contains(['_', '=', '*', '<', '^']);
    match bare.strip_prefix("docs/") {
        Some(page) => word.replace(bare, &format!("[{page}](../{page})")),
        None if is_code => word.replace(bare, &format!("`{bare}`")),
        None => word.to_owned(),
    }
}

/// Lists the owners, or the exceptions if those are fewer.
fn abbreviate(owners: &[String], all: &[String]) -> String {
    let others: Vec<_> = all.iter().filter(|name| !owners.contains(name)).cloned().collect();
    match others.len() {
        0 => "all".to_owned(),
        count if count < owners.len() / 2 => format!("all except {}", others.join(", ")),
        _ => owners.join(", "),
    }
}

/// Groups the values of equal keys, in the order of first appearance.
fn merge<K: PartialEq>(pairs: impl Iterator<Item = (K, String)>) -> Vec<(K, Vec<String>)> {
    let mut groups: Vec<(K, Vec<String>)> = Vec::new();
    for (key, value) in pairs {
        match groups.iter_mut().find(|(known, _)| *known == key) {
            Some((_, values)) => values.push(value),
            None => groups.push((key, vec![value])),
        }
    }
    groups
}

/// Empty if there are no lines.
fn table(header: &str, lines: impl Iterator<Item = String>) -> String {
    let body: String = lines.map(|line| format!("| {line} |\n").replace("|  |", "| |")).collect();
    if body.is_empty() {
        return body;
    }
    format!("| {header} |\n|{}\n{body}", "---|".repeat(header.split('|').count()))
}

//! The layout of `-h` and `--help`, the same for every program.
//!
//! `-h` is an overview. It shows the first clause of each main flag's description, and only the names of flags that have a
//! `help_heading`. `--help` describes every flag in full. Both list subcommands in groups, which clap cannot do.

use clap::{Arg, Command};

/// Subcommands that the help lists under one heading.
#[derive(Debug, Clone, Copy)]
pub struct CommandGroup {
    parent: &'static str,
    heading: &'static str,
    names: &'static [&'static str],
}

impl CommandGroup {
    /// Lists `names` in this order. `parent` is their command as users type it, such as `dronedispatch kv`.
    #[must_use]
    pub const fn new(parent: &'static str, heading: &'static str, names: &'static [&'static str]) -> Self {
        Self { parent, heading, names }
    }
}

/// Lays out the help of `command` and of all its subcommands. Subcommands in no group stay under "Commands".
#[must_use]
pub fn lay_out(command: Command, groups: &[CommandGroup]) -> Command {
    let mut built = command.clone();
    built.build();
    lay_out_tree(command, &built, groups)
}

/// `built` is the same command with what clap adds: global flags, `help` and the full name.
fn lay_out_tree(command: Command, built: &Command, groups: &[CommandGroup]) -> Command {
    let command = command.mut_args(shorten).mut_subcommands(|sub| match built.find_subcommand(sub.get_name()) {
        Some(built) => lay_out_tree(sub, built, groups),
        None => sub,
    });
    group_subcommands(list_flag_names(command, built), built, groups)
}

/// The heading under which `-h` shows only this flag's name.
fn collapsed_heading(arg: &Arg) -> Option<&str> {
    arg.get_help_heading().filter(|_| arg.get_long().is_some() && !arg.is_required_set() && !arg.is_hide_set())
}

fn shorten(arg: Arg) -> Arg {
    if collapsed_heading(&arg).is_some() {
        return arg.hide_short_help(true);
    }
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    match ["; ", ". "].iter().filter_map(|mark| help.find(mark)).min() {
        Some(end) if arg.get_long_help().is_none() => arg.help(help[..end].to_owned()).long_help(help),
        _ => arg,
    }
}

fn list_flag_names(command: Command, built: &Command) -> Command {
    let mut sections: Vec<(&str, Vec<String>)> = Vec::new();
    for arg in built.get_arguments() {
        let Some(heading) = collapsed_heading(arg) else {
            continue;
        };
        let flag = format!("--{}", arg.get_long().unwrap_or_default());
        match sections.iter_mut().find(|(known, _)| *known == heading) {
            Some((_, flags)) => flags.push(flag),
            None => sections.push((heading, vec![flag])),
        }
    }
    if sections.is_empty() {
        return command;
    }
    let style = built.get_styles().get_header();
    let mut text = format!("{style}More options (see --help):{style:#}\n");
    for (heading, flags) in sections {
        text += &format!("  {heading}:\n    {}\n", flags.join(" "));
    }
    let footer = built.get_after_help().cloned().unwrap_or_default();
    // Without a footer of its own, `--help` would repeat that of `-h`.
    command
        .after_help(format!("{text}\n{}", footer.ansi()))
        .after_long_help(built.get_after_long_help().cloned().unwrap_or(footer))
}

fn group_subcommands(mut command: Command, built: &Command, groups: &[CommandGroup]) -> Command {
    let path = built.get_bin_name().unwrap_or(built.get_name());
    let style = built.get_styles().get_header();
    let mut sections = String::new();
    for group in groups.iter().filter(|group| group.parent == path) {
        let position = |sub: &Command| group.names.iter().position(|name| *name == sub.get_name());
        // A copy that shows only this group lets clap align and wrap it.
        let copy = built.clone().mut_subcommands(|sub| match position(&sub) {
            Some(position) => sub.display_order(position),
            None => sub.hide(true),
        });
        if copy.get_subcommands().all(Command::is_hide_set) {
            continue;
        }
        let template = format!("{style}{}:{style:#}\n{{subcommands}}", group.heading);
        sections += &format!("{}\n", copy.help_template(template).render_help().ansi());
        command = command.mut_subcommands(|sub| if position(&sub).is_some() { sub.hide(true) } else { sub });
    }
    if sections.is_empty() {
        return command;
    }
    // With its subcommands hidden, the command's own usage would lack `<COMMAND>`.
    let usage = built.clone().render_usage();
    command.help_template(format!("{{about-with-newline}}\n{}\n\n{sections}{{all-args}}{{after-help}}", usage.ansi()))
}

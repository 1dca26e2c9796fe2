//! The flag `--from-nodes`. `backup` and `restore` share one type of arguments, but only `backup` has this flag, so it is declared
//! separately from the field that holds its value.

use clap::{Arg, ArgAction, ArgMatches, Command, FromArgMatches, value_parser};

use super::rescue::NodeUrl;

const ID: &str = "from_nodes";

/// The flag `--from-nodes`, to be added to the command that runs `backup`.
#[must_use]
pub fn from_nodes_flag() -> Arg {
    Arg::new(ID)
        .long("from-nodes")
        .value_name("URL")
        .value_delimiter(',')
        .value_parser(value_parser!(NodeUrl))
        .action(ArgAction::Append)
        .help(
            "After a permanent loss of quorum: read these comma-separated kvstores instead of a kvfront. \
             Keys may be missing, stale or undeleted",
        )
}

/// The flag's values. Empty in a command without the flag.
#[derive(Debug)]
pub(super) struct FromNodes(pub(super) Vec<NodeUrl>);

impl FromArgMatches for FromNodes {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let nodes = matches.try_get_many::<NodeUrl>(ID).ok().flatten();
        Ok(Self(nodes.into_iter().flatten().cloned().collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        if matches.try_contains_id(ID).unwrap_or(false) {
            *self = Self::from_arg_matches(matches)?;
        }
        Ok(())
    }
}

impl clap::Args for FromNodes {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

#[cfg(test)]
mod tests {
    use clap::Args as _;

    use super::*;
    use crate::backup::Args;

    #[test]
    fn only_a_command_with_the_flag_takes_nodes() {
        let nodes = |command: &Command, words: &[&str]| {
            let matches = command.clone().try_get_matches_from(words).ok()?;
            Some(Args::from_arg_matches(&matches).unwrap().from_nodes.0.len())
        };
        let restore = Args::augment_args(Command::new("tool"));
        let backup = restore.clone().arg(from_nodes_flag());
        let words = ["tool", "-", "--from-nodes", "http://a:1,http://b:1"];
        assert_eq!([nodes(&backup, &words), nodes(&backup, &words[..2])], [Some(2), Some(0)]);
        assert_eq!([nodes(&restore, &words), nodes(&restore, &words[..2])], [None, Some(0)]);
    }
}

//! The command with several log files, which [`Args`] cannot hold.

use super::{ArgMatches, Args, COULD_NOT_RUN, ExitCode, Shutdown, ended, files, run, watch};

/// The command, with the additional files that only its `matches` have.
pub fn main(args: &Args, matches: &ArgMatches) -> ExitCode {
    ended(run(|shutdown| watch_all(args, matches, shutdown)), COULD_NOT_RUN)
}

pub(super) async fn watch_all(args: &Args, matches: &ArgMatches, shutdown: Shutdown) -> anyhow::Result<u8> {
    let mut older = files::oldest_first(args.file.as_ref(), matches);
    let newest = Args { file: older.pop(), ..args.clone() };
    watch(&newest, &older, shutdown).await
}

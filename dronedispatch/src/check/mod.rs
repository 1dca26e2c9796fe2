//! `dronedispatch check`: judges a coordinator that a student has written. `docs/learn/coordinator.md` is the assignment.
//!
//! Two copies of the program run on three real kvstores ([`cluster`]), with a proxy on each link ([`network`]). The [`runner`] takes
//! each of the [`schedules`] through its operations and [`faults`]. The linearizability checker judges the [`trace`], and a
//! [`report`] shows the few operations that matter, with [`advice`].

mod advice;
mod cluster;
mod faults;
mod network;
mod operation;
mod program;
mod report;
mod runner;
mod schedules;
mod stages;
#[cfg(test)]
mod tests;
mod trace;

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, anyhow};
use operator_tools::screen;
use operator_tools::shell::quoted;
use serde::Serialize;
use service::Shutdown;

use self::cluster::Cluster;
use self::report::Failure;
use self::schedules::{MAX_DEPTH, STAGES, Schedule, of_stage};
use self::stages::{Examiner, Passed, Stop};

/// Judge your own coordinator, in any language, on three real kvstores
///
/// Starts two copies of the command with the variables LISTEN and BACKENDS, and sends them operations while their requests to the
/// nodes are lost and delayed. The assignment is docs/learn/coordinator.md. Exit code: 0 for a pass, 1 for a wrong result or missing
/// progress, 2 for no verdict.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Stop after this stage, from 1 to 5; by default, all run until one fails
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=STAGES.len() as i64))]
    stage: Option<u8>,
    /// Repeat only the schedule that a failure has named, and show all its operations and the program's output
    #[arg(long, value_name = "NAME", conflicts_with = "stage", value_parser = find_schedule)]
    schedule: Option<(usize, Schedule)>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// The program and its arguments, after `--`
    #[arg(required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

fn find_schedule(name: &str) -> Result<(usize, Schedule), &'static str> {
    let in_stage =
        |stage| Some((stage, of_stage(stage, MAX_DEPTH).into_iter().find(|schedule| schedule.name == name)?));
    let found = (1..=STAGES.len()).find_map(in_stage);
    found.ok_or("expected the name that a failure has printed, such as partial-put:all-0-0")
}

#[derive(Debug, Clone, Copy, Default, Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    #[default]
    Pass = 0,
    Fail = 1,
    None = 2,
}

/// The output of `--json`.
#[derive(Debug, Default, Serialize)]
struct Report {
    verdict: Verdict,
    /// The highest stage that has passed, or 0.
    passed: usize,
    stages: Vec<Passed>,
    failure: Option<Box<Failure>>,
    /// Why there is no verdict.
    error: Option<String>,
}

pub(crate) fn main(args: &Args) -> ExitCode {
    let mut report = Report::default();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let result = runtime.context("cannot start the runtime").map_err(Stop::from);
    match result.and_then(|runtime| runtime.block_on(run(args, &mut report))) {
        Ok(()) => {}
        Err(Stop::NoVerdict(error)) => {
            (report.verdict, report.error) = (Verdict::None, Some(format!("{error:#}")));
            screen::complain(&format!("no verdict: {error:#}"));
        }
        Err(Stop::Failed { stage, mut failure, is_repeatable }) => {
            let own = std::env::args_os().next().unwrap_or_default();
            let [own, command] = [&[own][..], &args.command].map(|words| {
                let words = words.iter().map(|word| quoted(&word.to_string_lossy()).into_owned());
                words.collect::<Vec<_>>().join(" ")
            });
            let choice =
                if is_repeatable { format!("--schedule {}", failure.schedule) } else { format!("--stage {stage}") };
            failure.repeat = format!("{own} check {choice} -- {command}");
            let Failure { lesson, repeat, .. } = &*failure;
            let title = STAGES[stage - 1];
            args.print(&format!(
                "stage {stage} FAILED: {title}\n{failure}\nLesson: {own} steps {lesson}\nRepeat: {repeat}"
            ));
            (report.verdict, report.failure) = (Verdict::Fail, Some(failure));
        }
    }
    let json = serde_json::to_string(&report).expect("a report has only strings as keys");
    if args.json
        && let Err(error) = screen::answer(&format!("{json}\n"))
    {
        screen::complain(&format!("cannot print the report: {error}"));
        report.verdict = Verdict::None;
    }
    ExitCode::from(report.verdict as u8)
}

async fn run(args: &Args, report: &mut Report) -> Result<(), Stop> {
    let interrupt = Shutdown::new();
    interrupt.on_signals().context("cannot handle signals")?;
    let cluster = Arc::new(Cluster::new(&args.command));
    let examination = async {
        cluster.start().await?;
        let mut examiner = Examiner::new(Arc::clone(&cluster));
        if let Some((stage, schedule)) = &args.schedule {
            let runs = examiner.repeat(*stage, schedule).await?;
            args.print(&format!("{} passed in all {runs} runs; that is no verdict on its stage", schedule.name));
            return Ok(());
        }
        for stage in 1..=args.stage.map_or(STAGES.len(), usize::from) {
            let passed = examiner.run_stage(stage).await?;
            args.print(&passed.to_string());
            report.passed = stage;
            report.stages.push(passed);
        }
        Ok(())
    };
    let result = tokio::select! {
        result = examination => result,
        () = interrupt.stopped() => Err(anyhow!("the check was interrupted").into()),
    };
    cluster.stop().await;
    result
}

impl Args {
    /// Prints for people. The exit code has the verdict even if nobody reads this.
    fn print(&self, text: &str) {
        if !self.json {
            let _ = screen::print(&format!("{text}\n"));
        }
    }
}

//! Reports a failed world: the command to replay it, the smallest version of it that still fails, and what happened.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use linearizability::{Entry, shrink, timeline};

use crate::run::{Failure, Runner, Spec};
use crate::world::Limits;

/// A failure, explained.
#[derive(Debug)]
pub struct Report {
    /// The whole report as text.
    pub text: String,
    /// A drawing, if the failure is a wrong history.
    pub svg: Option<String>,
}

/// Repeats a failing world with smaller and smaller limits, and reports the smallest one that still fails.
#[must_use]
pub fn explain(spec: &Spec, failure: &Failure) -> Report {
    let original = failure.to_string();
    let (smallest, failure) = smaller(spec, failure.clone());
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = writeln!(text, "seed {} of kind {} fails", spec.seed, spec.kind.name);
    let _ = writeln!(text, "replay: {}", command(spec));
    if smallest != spec.limits {
        let smallest = Spec { limits: smallest, ..*spec };
        let _ = writeln!(text, "smaller: {}", command(&smallest));
    }
    let Failure::History(violation) = &failure else {
        let _ = writeln!(text, "{failure}");
        // A smaller world can fail for another reason, for example because it has no clients.
        if failure.to_string() != original {
            let _ = writeln!(text, "the whole world fails with: {original}");
        }
        return Report { text, svg: None };
    };
    let key: Vec<Entry> = violation.history.iter().filter(|entry| entry.key == violation.key).copied().collect();
    let _ = writeln!(text, "{violation}");
    let shortest = shrink(&key);
    let _ = writeln!(text, "the shortest history that is wrong for the same reason:\n");
    text.push_str(&timeline::text(&shortest));
    Report { text, svg: Some(timeline::svg(&shortest)) }
}

/// The command that replays a world.
#[must_use]
pub fn command(spec: &Spec) -> String {
    let mut command = format!("scripts/simulate-kv --kind {} --seed {} --seeds 1", spec.kind.name, spec.seed);
    let mut option = |name: &str, value: &dyn std::fmt::Display| {
        let _ = write!(command, " --{name} {value}");
    };
    if let Some(nemeses) = spec.nemeses {
        option("nemesis", &nemeses);
    }
    if let Some(wrong) = spec.wrong {
        option("mutant", &wrong);
    }
    let limits = [("clients", spec.limits.clients), ("calls", spec.limits.calls), ("faults", spec.limits.faults)];
    for (name, most) in limits {
        if most != u32::MAX {
            option(name, &most);
        }
    }
    command
}

/// Writes the drawing of a report into a folder, and returns its path.
///
/// # Errors
/// If the file cannot be written.
pub fn write_svg(report: &Report, spec: &Spec, folder: &Path) -> std::io::Result<Option<PathBuf>> {
    let Some(svg) = &report.svg else { return Ok(None) };
    let path = folder.join(format!("simulate-kv-{}-{}.svg", spec.kind.name, spec.seed));
    std::fs::write(&path, svg)?;
    Ok(Some(path))
}

/// The smallest limits found with which the world still fails, and its failure there.
fn smaller(spec: &Spec, failure: Failure) -> (Limits, Failure) {
    let mut runner = Runner::new();
    let (mut best, mut how) = (spec.limits, failure);
    let mut fails = |limits: Limits| runner.run(&Spec { limits, ..*spec }).err().map(|failed| failed.0);
    let with: [fn(Limits, u32) -> Limits; 3] = [
        |limits, faults| Limits { faults, ..limits },
        |limits, clients| Limits { clients, ..limits },
        |limits, calls| Limits { calls, ..limits },
    ];
    /// Each limit is tried with the values below this one. No world has that many clients or calls per client, and a failure with more
    /// faults would be too hard to understand anyway.
    const TRIED: u32 = 60;
    for limit in with {
        for most in 0..TRIED {
            let limits = limit(best, most);
            if let Some(failure) = fails(limits) {
                (best, how) = (limits, failure);
                break;
            }
        }
    }
    (best, how)
}

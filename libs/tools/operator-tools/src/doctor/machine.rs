//! Checks the machine: Docker and Compose, memory, disk, clock. It uses the system's own tools. A missing tool is not a
//! failure.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use super::finding::Finding;
use super::location::Location;
use crate::compose;

/// The oldest Compose that supports `compose.yml` (profiles need 1.28).
const COMPOSE_MIN: (u32, u32) = (1, 28);
/// Memory for the system in containers: it uses about 300 MiB, and as much again while RabbitMQ starts.
const MEMORY_MIN_MIB: u64 = 600;
/// With less free space, the stores may soon be unable to write.
const DISK_MIN_MIB: u64 = 1_024;

/// A container of the system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Container {
    /// The service of `compose.yml`.
    pub(super) service: String,
    pub(super) name: String,
    /// Docker's status text, such as `Up 3 minutes (healthy)`.
    pub(super) status: String,
    /// The project in Compose, and the folder from which it was started.
    pub(super) project: String,
    pub(super) folder: String,
    /// Its addresses on the host. A stopped container has none.
    pub(super) published: Vec<SocketAddr>,
}

/// Runs all checks.
pub(super) fn examine(data_dir: &Path, location: Location<'_>) -> Vec<Finding> {
    let meminfo = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let mut findings = match location {
        Location::Host(_) => vec![docker(), compose_version()],
        Location::Compose => vec![Finding::ok("compose", "in a container: Docker and published ports are not checked")],
    };
    findings.extend([memory(&meminfo), disk(data_dir)]);
    findings.extend(
        stdout_of(Command::new("timedatectl").args(["show", "--property=NTPSynchronized", "--value"]))
            .map(|text| clock(&text)),
    );
    findings
}

/// The standard output of a command, if it exists and succeeds.
pub(super) fn stdout_of(command: &mut Command) -> Option<String> {
    let output = command.stdin(Stdio::null()).stderr(Stdio::null()).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

fn docker() -> Finding {
    const ADVICE: &str = "containers need it; the system in one process (`cargo run --release`) does not";
    let version = |side: &str| {
        stdout_of(Command::new("docker").args(["version", "--format", &format!("{{{{.{side}.Version}}}}")]))
    };
    match (version("Client"), version("Server")) {
        (_, Some(server)) if !server.is_empty() => Finding::ok("docker", server),
        (Some(client), _) => Finding::hint(
            "docker",
            format!("client {client}, but its server does not answer"),
            format!("start it, or let this user reach it: {ADVICE}"),
        ),
        // If the server is not running, the client prints its version but fails.
        (None, _) if stdout_of(Command::new("docker").arg("--version")).is_some() => Finding::hint(
            "docker",
            "its server does not answer",
            format!("start it, or let this user reach it: {ADVICE}"),
        ),
        (None, _) => Finding::hint("docker", "not there", ADVICE),
    }
}

fn compose_version() -> Finding {
    let Some(words) = compose::words() else {
        return Finding::hint(
            "compose",
            "not there",
            "containers need `docker compose`, or docker-compose from 1.28 on",
        );
    };
    let version = stdout_of(Command::new(words[0]).args(&words[1..]).args(["version", "--short"])).unwrap_or_default();
    compose_finding(&words.join(" "), &version)
}

fn compose_finding(command: &str, version: &str) -> Finding {
    let found = format!("{command} {version}");
    let mut numbers = version.trim_start_matches('v').split('.').map_while(|part| part.parse::<u32>().ok());
    match (numbers.next(), numbers.next()) {
        (Some(major), Some(minor)) if (major, minor) < COMPOSE_MIN => {
            Finding::ill("compose", found, "compose.yml needs 1.28 or newer")
        }
        (Some(_), Some(_)) => Finding::ok("compose", found),
        _ => Finding::hint("compose", found, "its version cannot be read; 1.28 or newer is needed"),
    }
}

fn memory(meminfo: &str) -> Finding {
    let kib = |name: &str| {
        let line = meminfo.lines().find_map(|line| line.strip_prefix(name))?;
        line.split_whitespace().next()?.parse::<u64>().ok()
    };
    let (Some(available), Some(total)) = (kib("MemAvailable:"), kib("MemTotal:")) else {
        return Finding::hint("memory", "not known", "");
    };
    let (available, total) = (available / 1_024, total / 1_024);
    let found = format!("{available} of {total} MiB available");
    if available < MEMORY_MIN_MIB {
        Finding::hint("memory", found, format!("the demo in containers needs {MEMORY_MIN_MIB} MiB"))
    } else {
        Finding::ok("memory", found)
    }
}

/// The folder, or its nearest ancestor if it does not exist yet.
pub(super) fn nearest_existing(folder: &Path) -> &Path {
    folder.ancestors().find(|path| path.exists() && !path.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn disk(folder: &Path) -> Finding {
    let existing_folder = nearest_existing(folder);
    let table = stdout_of(Command::new("df").arg("-Pk").arg(existing_folder)).unwrap_or_default();
    disk_finding(&existing_folder.display().to_string(), &table)
}

/// Reads the output of `df -Pk`. The fourth column of the second line is the free space in KiB.
fn disk_finding(folder: &str, table: &str) -> Finding {
    let available = table.lines().nth(1).and_then(|line| line.split_whitespace().nth(3)?.parse::<u64>().ok());
    let Some(mib) = available.map(|kib| kib / 1_024) else {
        return Finding::hint("disk", format!("of {folder}: not known"), "");
    };
    let found = format!("{mib} MiB available at {folder}");
    if mib < DISK_MIN_MIB {
        Finding::ill("disk", found, "a kvstore that cannot write is not ready: make room, or use --data-dir elsewhere")
    } else {
        Finding::ok("disk", found)
    }
}

fn clock(synchronized: &str) -> Finding {
    match synchronized {
        "yes" => Finding::ok("clock", "synchronized by NTP"),
        _ => Finding::hint(
            "clock",
            "not synchronized by NTP",
            "machines whose clocks differ by more than MAX_CLOCK_SKEW_MS refuse each other; on one machine it does not matter",
        ),
    }
}

/// The containers of all Compose projects, including stopped ones. Empty without Docker.
pub(super) fn containers() -> Vec<Container> {
    const FORMAT: &str = "{{.Label \"com.docker.compose.service\"}}\t{{.Names}}\t{{.Status}}\t{{.Label \"com.docker.compose.project\"}}\t{{.Label \"com.docker.compose.project.working_dir\"}}\t{{.Ports}}";
    let filter = "label=com.docker.compose.service";
    let listed = stdout_of(Command::new("docker").args(["ps", "--all", "--filter", filter, "--format", FORMAT]));
    parse_containers(&listed.unwrap_or_default())
}

fn parse_containers(listed: &str) -> Vec<Container> {
    let container = |line: &str| {
        let mut columns = line.split('\t').map(str::to_owned);
        Some(Container {
            service: columns.next()?,
            name: columns.next()?,
            status: columns.next()?,
            project: columns.next()?,
            // Empty columns at the end of the output are trimmed.
            folder: columns.next().unwrap_or_default(),
            published: columns
                .next()
                .unwrap_or_default()
                .split(", ")
                .filter_map(|mapping| mapping.split_once("->")?.0.parse().ok())
                .collect(),
        })
    };
    listed.lines().filter_map(container).collect()
}

/// Whether a container publishes a port on more than the loopback address.
pub(super) fn is_public(container: &Container) -> bool {
    let ports = stdout_of(Command::new("docker").args(["port", &container.name])).unwrap_or_default();
    let mut addresses = ports.lines().filter_map(|line| line.split(" -> ").nth(1));
    addresses.any(|address| !address.starts_with("127.") && !address.starts_with("[::1]"))
}

/// A container's variables, a line `NAME=VALUE` each. Empty without Docker.
pub(super) fn environment(container: &Container) -> String {
    const FORMAT: &str = "{{range .Config.Env}}{{println .}}{{end}}";
    stdout_of(Command::new("docker").args(["inspect", "--format", FORMAT, &container.name])).unwrap_or_default()
}

/// The volumes of a Compose project. Empty without Docker.
pub(super) fn volumes(project: &str) -> Vec<String> {
    let filter = format!("label=com.docker.compose.project={project}");
    let listed = stdout_of(Command::new("docker").args(["volume", "ls", "--filter", &filter, "--format", "{{.Name}}"]));
    listed.unwrap_or_default().lines().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::super::State;
    use super::{clock, compose_finding, disk_finding, memory, parse_containers};

    #[test]
    fn versions_of_compose() {
        for (version, state) in [
            ("1.29.2", State::Ok),
            ("v2.40.3", State::Ok),
            ("2.40.3-desktop.1", State::Ok),
            ("1.25.0", State::Ill),
            ("", State::Hint),
        ] {
            assert_eq!(compose_finding("docker compose", version).state, state, "{version}");
        }
    }

    #[test]
    fn memory_and_disk() {
        let meminfo = "MemTotal:       16000000 kB\nMemFree:         1 kB\nMemAvailable:    2048000 kB\n";
        assert_eq!((memory(meminfo).state, memory(meminfo).found.as_str()), (State::Ok, "2000 of 15625 MiB available"));
        assert_eq!(memory(&meminfo.replace("2048000", "2048")).state, State::Hint);
        assert_eq!(memory("").state, State::Hint);
        let df = "Filesystem     1024-blocks     Used Available Capacity Mounted on\n/dev/sda1         20000000 10000000   9000000      53% /\n";
        assert_eq!(
            (disk_finding("/d", df).state, disk_finding("/d", df).found.as_str()),
            (State::Ok, "8789 MiB available at /d")
        );
        let full = disk_finding("/d", &df.replace("9000000", "900000"));
        assert_eq!(full.state, State::Ill);
        assert!(full.advice.contains("--data-dir"));
        assert_eq!((clock("yes").state, clock("no").state), (State::Ok, State::Hint));
    }

    #[test]
    fn containers() {
        let listed = "lb\tdemo_lb_1\tUp 3 minutes (healthy)\tdemo\t/a b/demo\nkvstore_b\tdemo_kvstore_b_1\tExited (137) 2 minutes ago\tdemo\t\n";
        let found = parse_containers(listed);
        assert_eq!(
            (found.len(), found[1].service.as_str(), found[1].status.as_str()),
            (2, "kvstore_b", "Exited (137) 2 minutes ago")
        );
        assert_eq!((found[0].project.as_str(), found[0].folder.as_str()), ("demo", "/a b/demo"));
    }
}

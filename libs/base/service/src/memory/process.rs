//! The memory limit and the memory use of this process.

use std::path::Path;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

/// Docker's lowest limit. A smaller number has probably lost its unit.
const LIMIT_MIN_BYTES: usize = 6 << 20;
/// Without a limit, a process assumes that it shares the machine with so many others, itself included.
const PROCESSES_PER_MACHINE: usize = 4;
/// The machine's memory on systems without `/proc`, in KiB.
const ASSUMED_MACHINE_KIB: usize = 8 << 20;
/// Age at which the memory use is measured again.
const SAMPLE_EVERY_MS: u64 = 5;

/// The value of `SERVICE_MEMORY`. It belongs to the process, because all servers in it share its memory.
static CONFIGURED_BYTES: AtomicUsize = AtomicUsize::new(0);

/// Sets the memory limit of this process; 0 detects it. Call it before any server starts, since they size their caches only once.
pub fn set_limit(bytes: usize) {
    CONFIGURED_BYTES.store(bytes, Ordering::Relaxed);
}

/// Value parser of `SERVICE_MEMORY`.
pub(crate) fn parse_limit(text: &str) -> Result<usize, &'static str> {
    match parse_size(text) {
        Some(bytes @ (0 | LIMIT_MIN_BYTES..)) => Ok(bytes),
        _ => Err("a size of at least 6m is expected, with a unit such as m or g"),
    }
}

/// Parses a size as Compose does: a number and a binary unit.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "not negative, and the cast saturates")]
fn parse_size(text: &str) -> Option<usize> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let power = match unit.strip_suffix('b').unwrap_or(unit) {
        "" => 0,
        "k" | "ki" => 1,
        "m" | "mi" => 2,
        "g" | "gi" => 3,
        _ => return None,
    };
    let number = number.trim().parse::<f64>().ok().filter(|number| *number >= 0.0)?;
    Some((number * 1024_f64.powi(power)) as usize)
}

pub(super) fn limit_bytes() -> usize {
    static DETECTED: LazyLock<usize> = LazyLock::new(|| system_limit(read, PROCESSES_PER_MACHINE));
    configured_or(&DETECTED)
}

/// The memory beyond which this process would be killed: `SERVICE_MEMORY`, or else that of its cgroup, or else of the machine.
#[must_use]
pub fn hard_limit_bytes() -> usize {
    static DETECTED: LazyLock<usize> = LazyLock::new(|| system_limit(read, 1));
    configured_or(&DETECTED)
}

fn configured_or(detected: &LazyLock<usize>) -> usize {
    match CONFIGURED_BYTES.load(Ordering::Relaxed) {
        0 => **detected,
        bytes => bytes,
    }
}

fn read(path: &Path) -> Option<String> {
    std::fs::read_to_string(path).ok()
}

/// The lowest limit of the process's cgroup and its ancestors, or else its share of a machine with so many `processes`.
fn system_limit(read: impl Fn(&Path) -> Option<String>, processes: usize) -> usize {
    let machine_kib = read(Path::new("/proc/meminfo")).and_then(|text| field_kib(&text, "MemTotal:"));
    let machine_bytes = machine_kib.unwrap_or(ASSUMED_MACHINE_KIB).saturating_mul(1024);
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let limits = groups.lines().filter_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (root, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            "memory" => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => return None,
        };
        // A container has its own group mounted at the root, which is the last ancestor.
        let files = Path::new(group).ancestors().map(|group| Path::new(root).join(group).join(file));
        files.filter_map(|file| read(&file)?.trim().parse::<usize>().ok()).min()
    });
    // Version 1 shows "unlimited" as a huge number.
    let limit = limits.filter(|bytes| *bytes < machine_bytes).min();
    limit.unwrap_or(machine_bytes / processes)
}

/// The latest sample of the resident memory.
pub(super) fn resident_bytes() -> usize {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    static DUE_MS: AtomicU64 = AtomicU64::new(0);
    static BYTES: AtomicUsize = AtomicUsize::new(0);
    let now_ms = u64::try_from(START.elapsed().as_millis()).unwrap_or_default();
    if now_ms >= DUE_MS.load(Ordering::Relaxed) {
        DUE_MS.store(now_ms + SAMPLE_EVERY_MS, Ordering::Relaxed);
        if let Some(bytes) = measure_resident_bytes() {
            BYTES.store(bytes, Ordering::Relaxed);
        }
    }
    BYTES.load(Ordering::Relaxed)
}

/// Without mapped files, which the kernel can evict.
#[cfg(target_os = "linux")]
fn measure_resident_bytes() -> Option<usize> {
    field_kib(&read(Path::new("/proc/self/status"))?, "RssAnon:")?.checked_mul(1024)
}

/// Includes mapped files, such as the program itself, so it errs on the high side.
#[cfg(not(target_os = "linux"))]
fn measure_resident_bytes() -> Option<usize> {
    memory_stats::memory_stats().map(|stats| stats.physical_mem)
}

fn field_kib(text: &str, name: &str) -> Option<usize> {
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    value.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_detected_or_at_least_dockers_minimum() {
        #[derive(Debug, clap::Parser)]
        struct Config {
            #[command(flatten)]
            door: crate::origin_check::DoorArgs,
        }
        let parse = |line: &str| crate::settings::try_parse_from::<Config>(line.split(' ')).map(|config| config.door);
        assert_eq!(parse("lb --service-memory 0").unwrap().service_memory, 0);
        assert_eq!(parse("lb --service-memory 6m").unwrap().service_memory, 6 << 20);
        let error = parse("lb --service-memory 256").unwrap_err().to_string();
        assert!(error.starts_with("SERVICE_MEMORY (--service-memory): got \"256\""), "{error}");
    }

    #[test]
    fn sizes_have_the_units_of_compose() {
        for text in ["512m", "512MB", "512Mi", "0.5g", " 524288 kb", "536870912"] {
            assert_eq!(parse_size(text), Some(512 << 20), "{text}");
        }
        for text in ["m", "-1g", "1x", "inf", "1,5g"] {
            assert_eq!(parse_size(text), None, "{text}");
        }
    }

    #[test]
    fn the_limit_comes_from_the_cgroup_or_the_machine() {
        for (groups, file, content, expected) in [
            ("0::/", "memory.max", "500\n", 500),
            ("0::/system.slice/lb.service", "system.slice/memory.max", "500\n", 500),
            ("4:memory:/docker/1f\n0::/", "memory/memory.limit_in_bytes", "500\n", 500),
            ("0::/", "memory.max", "max\n", 2048),
            ("4:memory:/", "memory/memory.limit_in_bytes", "9223372036854771712\n", 2048),
        ] {
            let read = |path: &Path| match path.to_str()? {
                "/proc/meminfo" => Some("MemTotal:   8 kB\n".to_owned()),
                "/proc/self/cgroup" => Some(groups.to_owned()),
                path => (path.strip_prefix("/sys/fs/cgroup/")? == file).then(|| content.to_owned()),
            };
            assert_eq!(system_limit(read, PROCESSES_PER_MACHINE), expected, "{groups} {content}");
        }
    }

    #[test]
    fn the_kernel_reports_resident_memory() {
        let used = std::hint::black_box(vec![1_u8; 8 << 20]);
        assert!(measure_resident_bytes() >= Some(used.len() / 2));
    }
}

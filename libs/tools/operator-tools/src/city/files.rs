//! Reads the files of a city from the disk.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use city_file::{BYTES_MAX, Choices, Import, Options, Role, Source};
use domain::zones::ZonesConfig;

/// Most bytes that are read of one file. UTF-16 takes twice the bytes of UTF-8, and a few more show that the limit is exceeded.
const READ_MAX_BYTES: u64 = 2 * BYTES_MAX as u64 + 8;

/// The default of `BATTERY_PER_KM`, for callers without that setting.
pub(super) const DEFAULT_BATTERY_PER_KM: f64 = 2.0;

/// The path `-` stands for standard input.
pub(super) fn read(paths: &[PathBuf]) -> anyhow::Result<Vec<Source>> {
    let source = |path: &PathBuf| {
        let is_input = path == Path::new("-");
        let name = if is_input { "standard input".into() } else { path.to_string_lossy() };
        let bytes = if is_input { beginning(io::stdin()) } else { File::open(path).and_then(beginning) };
        Ok(Source::decode(&name, &bytes.with_context(|| format!("cannot read {name}"))?)?)
    };
    paths.iter().map(source).collect()
}

/// Files that hold only what `role` says.
pub(super) fn read_as(paths: &[PathBuf], role: Role) -> anyhow::Result<Vec<Source>> {
    read(paths)?.into_iter().map(|source| Ok(source.with_role(role)?)).collect()
}

/// Flags as a document of their own. A gateway that knows none of its fields rejects it, and so cannot mistake `add` for `set`.
pub(super) fn of_flags(document: &serde_json::Value) -> Source {
    Source { name: "the flags".to_owned(), text: document.to_string() }
}

fn beginning(input: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(READ_MAX_BYTES).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The city of `sources` alone. Of `default` only the size of the grid counts.
pub(super) fn whole_city(
    mut sources: Vec<Source>,
    default: &ZonesConfig,
    options: &Options,
    battery_per_km: f64,
) -> Result<Import, city_file::Error> {
    sources.push(Source::from(&Choices { replace: true, except: Vec::new() }));
    city_file::read(&sources, default, options, battery_per_km)
}

//! Lists the dashboard's files for `src/dashboard/page.rs`, which embeds them.

use std::path::Path;
use std::{env, fs, io};

/// Relative to this crate, so that a build folder stays valid when the checkout moves.
const DASHBOARD: &str = "../dashboard";
/// The types that `page.rs` can serve. Backups such as `app.js~` and `app.js.orig` have none of them.
const EXTENSIONS: [&str; 4] = [".html", ".css", ".js", ".svg"];

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={DASHBOARD}");
    let mut names = files_below("")?;
    // The dashboard's version is a hash of the files in this order, and must be the same on every machine.
    names.sort();
    let entry =
        |name| format!("({name:?}, include_str!(concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/{DASHBOARD}/\", {name:?})))");
    let entries: Vec<_> = names.iter().map(entry).collect();
    let out = env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR");
    fs::write(Path::new(&out).join("dashboard_files.rs"), format!("&[{}]", entries.join(",\n")))
}

/// The paths of the files below `folder`, which is empty or ends with a slash.
fn files_below(folder: &str) -> io::Result<Vec<String>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(Path::new(DASHBOARD).join(folder))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        // Editors and macOS leave hidden files such as `.#app.js` and `._app.js`.
        if name.starts_with('.') || name == "node_modules" {
            continue;
        }
        if entry.file_type()?.is_dir() {
            paths.extend(files_below(&format!("{folder}{name}/"))?);
        } else if EXTENSIONS.iter().any(|extension| name.ends_with(extension)) {
            paths.push(format!("{folder}{name}"));
        }
    }
    Ok(paths)
}

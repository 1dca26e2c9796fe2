//! The host names that the settings give to our own services. The operator has chosen them, so they are not an attacker's.

use http_client::Url;

/// A server also reads those of other programs, because an installation shares its settings. `SERVICES` may name third parties.
const SETTINGS: [&str; 7] = ["BACKENDS", "KV_URL", "KVFRONT_URL", "TARGET_URL", "ROUTES", "LB_URL", "LB_STATUS_URL"];

/// The names in this process's variables and flags.
pub(crate) fn configured() -> Vec<String> {
    let arguments: Vec<_> = std::env::args_os().filter_map(|word| word.into_string().ok()).collect();
    let value_of = |variable: &str| {
        let flag = format!("--{}", variable.to_lowercase().replace('_', "-"));
        let separate = arguments.iter().skip_while(|word| **word != flag).nth(1).map(String::as_str);
        let joined = arguments.iter().find_map(|word| word.strip_prefix(&flag)?.strip_prefix('='));
        separate.or(joined).map(str::to_owned).or_else(|| std::env::var(variable).ok())
    };
    let values: Vec<_> = SETTINGS.into_iter().filter_map(value_of).collect();
    values.iter().flat_map(|list| list.split(',')).filter_map(name_in).collect()
}

/// The host name of `URL` or `LABEL=URL`.
fn name_in(entry: &str) -> Option<String> {
    let url = Url::parse(&format!("http://{}", entry.split_once("://")?.1)).ok()?;
    Some(url.domain()?.trim_end_matches('.').to_owned())
}

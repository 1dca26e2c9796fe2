//! Warns of the fields of a receiver's configuration that its protocol does not use.

use service::http::Warnings;

use crate::channels::{Configuration, Protocol};

/// `prefix` comes before the names of the fields.
pub(crate) fn warn(prefix: &str, configuration: &Configuration, warnings: &Warnings) {
    const HTTP: &[Protocol] = &[Protocol::Rest, Protocol::Slack];
    const S3: &[Protocol] = &[Protocol::S3];
    const SFTP: &[Protocol] = &[Protocol::Sftp];
    let access = &configuration.access;
    for (field, is_set, protocols) in [
        ("method", configuration.method != "POST", HTTP),
        ("headers", !configuration.headers.is_empty(), HTTP),
        ("region", access.region.is_some(), S3),
        ("access_key", access.access_key.is_some(), S3),
        ("secret_key", access.secret_key.is_some(), S3),
        ("host_key", access.host_key.is_some(), SFTP),
        ("password", access.password.is_some(), SFTP),
        ("private_key", access.private_key.is_some(), SFTP),
    ] {
        if is_set && !protocols.contains(&configuration.protocol) {
            let names: Vec<_> = protocols.iter().map(|protocol| protocol.name()).collect();
            let (own, names) = (configuration.protocol.name(), names.join(" and "));
            warnings.add(format!(
                "{prefix}{field} has no effect with the protocol {own}; it is for {names}"
            ));
        }
    }
}

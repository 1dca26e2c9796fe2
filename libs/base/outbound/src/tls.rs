//! Which servers are trusted. Also for connections that are not HTTP, such as those to a database.

use std::io;
use std::path::Path;

use rustls::ClientConfig;
use tls::PemFile;

/// Trusts the certificate authorities that browsers trust, and those in `ca_file` (PEM).
///
/// # Errors
/// `ca_file` cannot be read or has no certificate.
pub fn client_config(ca_file: Option<&Path>) -> io::Result<ClientConfig> {
    let ca = ca_file.map(|path| PemFile::new("the file", path));
    tls::client_config(ca.as_ref()).map_err(io::Error::other)
}

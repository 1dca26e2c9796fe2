//! Files with certificates, keys and revocation lists.

use std::fmt::Display;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// Largest file, in bytes. All authorities that browsers trust take a quarter of a megabyte.
const FILE_MAX_BYTES: u64 = 16 << 20;

/// A file cannot be used. The text names the setting, the file and the reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FileError(String);

/// A file in PEM format, and the setting that names it.
#[derive(Debug, Clone)]
pub struct PemFile {
    setting: &'static str,
    path: PathBuf,
}

impl PemFile {
    /// Reads nothing yet.
    #[must_use]
    pub fn new(setting: &'static str, path: &Path) -> Self {
        let path = path.to_owned();
        Self { setting, path }
    }

    pub(crate) fn error(&self, reason: impl Display) -> FileError {
        FileError(format!("{} {:?}: {reason}", self.setting, self.path))
    }

    pub(crate) fn bytes(&self) -> Result<Vec<u8>, FileError> {
        let mut bytes = Vec::new();
        let read = File::open(&self.path).and_then(|file| file.take(FILE_MAX_BYTES + 1).read_to_end(&mut bytes));
        if read.map_err(|error| self.error(error))? as u64 > FILE_MAX_BYTES {
            return Err(self.error(format!("it has more than {FILE_MAX_BYTES} bytes")));
        }
        // Windows editors put a byte-order mark first.
        Ok(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).to_vec())
    }

    /// All sections of one kind.
    pub(crate) fn sections<T: PemObject>(&self) -> Result<Vec<T>, FileError> {
        let sections: Result<_, _> = T::pem_slice_iter(&self.bytes()?).collect();
        // Discard the parser's message, because it may quote a line of a private key.
        sections.map_err(|_| self.error("a section is damaged or incomplete; the PEM format is expected"))
    }

    /// Like [`Self::sections`], but at least one.
    pub(crate) fn required<T: PemObject>(&self, kind: &str) -> Result<Vec<T>, FileError> {
        let sections = self.sections()?;
        if sections.is_empty() {
            return Err(self.error(format!("it has no {kind} in PEM format")));
        }
        Ok(sections)
    }

    /// The certificates, in the order of the file.
    ///
    /// # Errors
    /// The file cannot be read or has no certificate.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, FileError> {
        self.required("certificate")
    }

    pub(crate) fn key(&self) -> Result<PrivateKeyDer<'static>, FileError> {
        Ok(self.required("unencrypted private key")?.remove(0))
    }
}

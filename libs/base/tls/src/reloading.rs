//! A value that is built from files, and built again when they change. Bad files leave the last good value in place, and so does a
//! certificate that peers would reject.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rustls::pki_types::UnixTime;

use crate::pem::{FileError, PemFile};
use crate::validity::Validity;

/// Minimum time between two reads of the files.
pub const RELOAD_EVERY: Duration = Duration::from_secs(1);

/// What can be reloaded.
pub(crate) trait Reloadable {
    /// Of the certificate that it presents to peers, if it has one.
    fn validity(&self) -> Option<&Validity>;
}

pub(crate) struct Reloading<T> {
    files: Vec<PemFile>,
    build: Box<dyn Fn() -> Result<T, FileError> + Send + Sync>,
    state: Mutex<State<T>>,
}

struct State<T> {
    value: Arc<T>,
    /// What the current files gave, while that is not in use. A certificate that is not valid yet waits here until it is.
    candidate: Option<Result<T, FileError>>,
    error: Option<FileError>,
    /// Contents are compared, because copies and links can preserve a file's modification time.
    contents: Vec<Result<Vec<u8>, FileError>>,
    read_at: Instant,
}

impl<T: Reloadable> Reloading<T> {
    pub(crate) fn new(
        files: Vec<PemFile>,
        build: impl Fn() -> Result<T, FileError> + Send + Sync + 'static,
    ) -> Result<Self, FileError> {
        let state = Mutex::new(State {
            contents: files.iter().map(PemFile::bytes).collect(),
            value: Arc::new(build()?),
            candidate: None,
            error: None,
            read_at: Instant::now(),
        });
        let build = Box::new(build);
        Ok(Self { files, build, state })
    }

    pub(crate) fn current(&self) -> Arc<T> {
        Arc::clone(&self.refreshed().value)
    }

    /// Why the current files are not in use, or that the certificate in use has expired or is not valid yet.
    pub(crate) fn error(&self) -> Option<FileError> {
        self.refreshed().error.clone()
    }

    fn refreshed(&self) -> MutexGuard<'_, State<T>> {
        let mut state = self.state.lock();
        if state.read_at.elapsed() >= RELOAD_EVERY {
            self.refresh(&mut state, UnixTime::now());
        }
        state
    }

    fn refresh(&self, state: &mut State<T>, now: UnixTime) {
        state.read_at = Instant::now();
        let contents: Vec<_> = self.files.iter().map(PemFile::bytes).collect();
        if contents != state.contents {
            state.contents = contents;
            state.candidate = Some((self.build)());
        }
        let objection = match &state.candidate {
            Some(Ok(new)) => {
                (new.validity().zip(state.value.validity())).and_then(|(new, old)| new.objection(old, now))
            }
            Some(Err(error)) => Some(error.clone()),
            None => None,
        };
        let is_held_back = objection.is_some();
        if let Some(Ok(new)) = state.candidate.take_if(|_| !is_held_back) {
            state.value = Arc::new(new);
            tracing::info!("certificates reloaded");
        }
        let error = objection.or_else(|| state.value.validity()?.date_error(now));
        match error.as_ref().filter(|_| error != state.error) {
            Some(error) if is_held_back => {
                tracing::warn!(%error, "cannot use the new certificates; the last good certificates stay in use")
            }
            Some(error) => tracing::warn!(%error, "peers reject the certificate in use"),
            None => {}
        }
        state.error = error;
    }
}

impl<T> fmt::Debug for Reloading<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.files).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use rcgen::{
        BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
        date_time_ymd,
    };
    use tempfile::TempDir;

    use super::*;
    use crate::configs::{Member, OpenServer};

    type Authority = CertifiedIssuer<'static, KeyPair>;

    fn params(name: &str, [start, end]: [i32; 2]) -> CertificateParams {
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        (params.not_before, params.not_after) = (date_time_ymd(start, 1, 1), date_time_ymd(end, 1, 1));
        params
    }

    fn authority(name: &str, years: [i32; 2]) -> Authority {
        let mut params = params(name, years);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
    }

    struct Folder(TempDir);

    impl Folder {
        fn file(&self, name: &'static str) -> PemFile {
            PemFile::new(name, &self.0.path().join(name))
        }

        fn write(&self, name: &str, content: &str) {
            fs::write(self.0.path().join(name), content).unwrap();
        }

        fn issue(&self, params: &CertificateParams, authority: &Authority) {
            let key = KeyPair::generate().unwrap();
            self.write("CERT", &(params.signed_by(&key, authority).unwrap().pem() + &authority.pem()));
            self.write("KEY", &key.serialize_pem());
        }

        fn server(&self) -> Reloading<OpenServer> {
            let (cert, key) = (self.file("CERT"), self.file("KEY"));
            Reloading::new(vec![cert.clone(), key.clone()], move || OpenServer::read(&cert, &key)).unwrap()
        }

        fn member(&self) -> Reloading<Member> {
            let files = ["CERT", "KEY", "CA"].map(|name| self.file(name));
            Reloading::new(files.to_vec(), move || Member::read(&files[0], &files[1], &files[2], None)).unwrap()
        }
    }

    /// A folder with a certificate that is valid from 2020 to 2040, and its authority.
    fn good_files() -> (Folder, Authority) {
        let (folder, ca) = (Folder(TempDir::new().unwrap()), authority("ca", [2000, 2100]));
        folder.write("CA", &ca.pem());
        folder.issue(&params("good", [2020, 2040]), &ca);
        (folder, ca)
    }

    /// Whether the value is replaced in the middle of `year`, and the error then.
    fn reload<T: Reloadable>(reloading: &Reloading<T>, year: i32) -> (bool, String) {
        let seconds = date_time_ymd(year, 7, 1).unix_timestamp().unsigned_abs();
        let mut state = reloading.state.lock();
        let before = Arc::clone(&state.value);
        reloading.refresh(&mut state, UnixTime::since_unix_epoch(Duration::from_secs(seconds)));
        let error = state.error.as_ref().map(FileError::to_string);
        (!Arc::ptr_eq(&before, &state.value), error.unwrap_or_default())
    }

    #[track_caller]
    fn assert_kept<T: Reloadable>(reloading: &Reloading<T>, year: i32, reason: &str) {
        let (is_replaced, error) = reload(reloading, year);
        assert!(!is_replaced && error.starts_with("CERT") && error.contains(reason), "{is_replaced} {error}");
    }

    #[test]
    fn a_certificate_outside_its_dates_does_not_replace_a_good_one() {
        let (folder, ca) = good_files();
        let (server, member) = (folder.server(), folder.member());
        for (years, issuer, reason) in [
            ([2020, 2025], &ca, "the certificate has expired at 2025-01-01T00:00:00Z"),
            ([2020, 2050], &authority("old", [2000, 2025]), "its issuer has expired"),
            ([2035, 2050], &ca, "the certificate is not valid before 2035-01-01T00:00:00Z"),
        ] {
            folder.issue(&params("new", years), issuer);
            assert_kept(&server, 2030, reason);
            assert_kept(&member, 2030, reason);
        }
        let replaced = (true, String::new());
        assert_eq!([reload(&server, 2035), reload(&member, 2035)], [replaced.clone(), replaced]);
    }

    #[test]
    fn a_certificate_that_peers_would_reject_does_not_replace_a_good_one() {
        let (folder, ca) = good_files();
        let (server, member) = (folder.server(), folder.member());
        let mut for_clients = params("new", [2020, 2040]);
        for_clients.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        folder.issue(&for_clients, &ca);
        assert_kept(&server, 2030, "excludes servers");

        let other = authority("other", [2000, 2100]);
        folder.issue(&params("new", [2020, 2040]), &other);
        assert_kept(&member, 2030, "UnknownIssuer");
        folder.write("CA", &other.pem());
        assert_eq!(reload(&member, 2030), (true, String::new()));
    }

    #[test]
    fn an_authority_can_be_withdrawn_whatever_it_has_signed() {
        let (folder, _) = good_files();
        let member = folder.member();
        folder.write("CA", &authority("other", [2000, 2100]).pem());
        assert!(reload(&member, 2030).0);
    }

    #[test]
    fn the_expiry_of_the_certificate_in_use_shows() {
        let (folder, ca) = good_files();
        let server = folder.server();
        assert_eq!(reload(&server, 2039), (false, String::new()));
        assert_kept(&server, 2040, "has expired at 2040");
        folder.issue(&params("new", [2040, 2050]), &ca);
        assert_eq!(reload(&server, 2040), (true, String::new()));
    }

    #[test]
    fn an_authority_that_ends_first_determines_the_expiry() {
        let (folder, _) = good_files();
        let warning = || folder.member().current().validity().unwrap().expiry().unwrap().warning.to_string();
        assert!(warning().contains("the certificate expires at 2040"), "{}", warning());
        folder.write("CA", &(authority("unrelated", [2000, 2030]).pem() + &authority("ca", [2000, 2035]).pem()));
        assert!(warning().contains("its CA expires at 2035"), "{}", warning());
    }
}

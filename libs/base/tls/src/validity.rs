//! Whether peers would accept a program's own certificate. rustls presents whatever it is given.

use std::time::Duration;

use rustls::pki_types::{CertificateDer, UnixTime};
use x509_cert::Certificate;
use x509_cert::der::oid::db::rfc5280::ID_KP_SERVER_AUTH;
use x509_cert::der::{DateTime, Decode as _};
use x509_cert::ext::pkix::ExtendedKeyUsage;

use crate::pem::{FileError, PemFile};

/// A certificate is overdue for renewal in the last of so many parts of its lifetime. Issuers renew with a third left.
const LIFETIME_PARTS: u32 = 4;
/// A certificate with more time left than this is never overdue.
const OVERDUE_MAX: Duration = Duration::from_hours(21 * 24);

/// The time from which a certificate should have been renewed. All times count from the Unix epoch.
#[must_use]
pub fn overdue_at(start: Duration, end: Duration) -> Duration {
    end.saturating_sub(OVERDUE_MAX.min(end.saturating_sub(start) / LIFETIME_PARTS))
}

/// What is known about a certificate and the intermediate ones that follow it.
#[derive(Debug)]
pub(crate) struct Validity {
    file: PemFile,
    chain: Vec<CertificateDer<'static>>,
    /// Of the certificate, and of its issuer if the file has that. Peers may not need the rest of the chain.
    periods: Vec<Period>,
    /// rustls ignores the dates of an authority, but other TLS libraries do not.
    authority: Option<Period>,
    /// Why peers would reject it at any time.
    flaw: Option<FileError>,
}

/// The first expiry among a certificate and its issuers.
#[derive(Debug)]
pub struct Expiry {
    /// Since the Unix epoch.
    pub at: Duration,
    /// When the first of them is [overdue](overdue_at).
    pub overdue_at: Duration,
    /// Names the file and the date of that one.
    pub warning: FileError,
}

#[derive(Debug)]
struct Period {
    subject: &'static str,
    start: DateTime,
    end: DateTime,
}

impl Period {
    fn of(subject: &'static str, certificate: &Certificate) -> Self {
        let validity = certificate.tbs_certificate().validity();
        Self { subject, start: validity.not_before.to_date_time(), end: validity.not_after.to_date_time() }
    }

    /// The one that ends last among the `candidates` that have the name of the certificate's issuer.
    fn of_issuer(subject: &'static str, certificate: &Certificate, candidates: &[CertificateDer<'_>]) -> Option<Self> {
        let others = candidates.iter().filter_map(|other| Certificate::from_der(other).ok());
        let issuers =
            others.filter(|other| other.tbs_certificate().subject() == certificate.tbs_certificate().issuer());
        issuers.map(|issuer| Self::of(subject, &issuer)).max_by_key(|period| period.end)
    }
}

impl Validity {
    /// `chain` is not empty. x509-cert is stricter than peers are, so a certificate that it cannot parse passes.
    pub(crate) fn new(file: &PemFile, chain: &[CertificateDer<'static>]) -> Self {
        let mut periods = Vec::new();
        if let Ok(own) = Certificate::from_der(&chain[0]) {
            periods.push(Period::of("the certificate", &own));
            periods.extend(Period::of_issuer("the certificate of its issuer", &own, &chain[1..]));
        }
        Self { file: file.clone(), chain: chain.to_vec(), periods, authority: None, flaw: None }
    }

    /// Notes the dates of its authority, for [`Self::expiry`].
    pub(crate) fn issued_by(mut self, authorities: &[CertificateDer<'_>]) -> Self {
        let mut chain = self.chain.iter().filter_map(|link| Certificate::from_der(link).ok());
        self.authority = chain.find_map(|link| Period::of_issuer("the certificate of its CA", &link, authorities));
        self
    }

    pub(crate) fn expiry(&self) -> Option<Expiry> {
        let periods = self.periods.iter().chain(&self.authority);
        let overdue = |period: &&Period| overdue_at(period.start.unix_duration(), period.end.unix_duration());
        let first @ Period { subject, end, .. } = periods.clone().min_by_key(overdue)?;
        Some(Expiry {
            at: periods.map(|period| period.end.unix_duration()).min()?,
            overdue_at: overdue(&first),
            warning: self.file.error(format!("{subject} expires at {end}; renew it")),
        })
    }

    /// Requires that a server may present it.
    pub(crate) fn for_server(mut self) -> Self {
        let own = Certificate::from_der(&self.chain[0]).ok();
        let usage = own.and_then(|own| own.tbs_certificate().get_extension::<ExtendedKeyUsage>().ok()?);
        if usage.is_some_and(|(_, usage)| !usage.0.contains(&ID_KP_SERVER_AUTH)) {
            self.flaw = Some(self.file.error("the certificate's extended key usage excludes servers"));
        }
        self
    }

    /// Requires that `verify` accepts the certificate and its intermediate ones, at a time at which their dates allow it.
    pub(crate) fn verified_by(
        mut self,
        verify: impl FnOnce(&CertificateDer<'_>, &[CertificateDer<'_>], UnixTime) -> Result<(), rustls::Error>,
    ) -> Self {
        let now = Duration::from_secs(UnixTime::now().as_secs());
        let clamp =
            |time: Duration, period: &Period| time.max(period.start.unix_duration()).min(period.end.unix_duration());
        let time = UnixTime::since_unix_epoch(self.periods.iter().fold(now, clamp));
        if let Err(error) = verify(&self.chain[0], &self.chain[1..], time) {
            self.flaw = Some(self.file.error(format!("peers that trust the same authority would reject it: {error}")));
        }
        self
    }

    /// Says so if it has expired or is not valid yet.
    pub(crate) fn date_error(&self, now: UnixTime) -> Option<FileError> {
        let now = Duration::from_secs(now.as_secs());
        self.periods.iter().find_map(|Period { subject, start, end }| {
            if now > end.unix_duration() {
                Some(self.file.error(format!("{subject} has expired at {end}")))
            } else {
                (now < start.unix_duration()).then(|| self.file.error(format!("{subject} is not valid before {start}")))
            }
        })
    }

    /// Why it should not replace `current`.
    pub(crate) fn objection(&self, current: &Self, now: UnixTime) -> Option<FileError> {
        // With the same certificate, the change is one of authorities or revocations, which must not be held back.
        if self.chain == current.chain || current.date_error(now).is_some() {
            return None;
        }
        // A flaw that both have is deliberate, as with a client certificate from another authority than the server's.
        let new_flaw = self.flaw.clone().filter(|_| current.flaw.is_none());
        self.date_error(now).or(new_flaw)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_overdue_in_its_last_quarter_and_at_most_three_weeks_ahead() {
        for (lifetime_days, left_hours) in [(1, 6), (6, 36), (45, 270), (90, 21 * 24), (3_650, 21 * 24), (0, 0)] {
            let start = Duration::from_hours(500_000);
            let end = start + Duration::from_hours(24 * lifetime_days);
            assert_eq!(overdue_at(start, end) + Duration::from_hours(left_hours), end);
        }
    }
}

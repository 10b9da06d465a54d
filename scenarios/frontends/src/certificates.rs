//! Chooses the date at which the clocks start so that the certificates of a test are valid. The default date is in 2020,
//! and that of the host would make a run depend on more than its seed and its inputs.

use std::collections::VecDeque;
use std::io::Read;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use der::{Decode, Tag, Tagged};
use memchr::memmem::find_iter;
use stormglass_sim::{Config, inputs};

const BEGIN: &[u8] = b"-----BEGIN CERTIFICATE-----";
const END: &[u8] = b"-----END CERTIFICATE-----";

/// How certificates begin: in PEM, perhaps after their key or OpenSSL's description, and in DER.
const BEGINNINGS: [&[u8]; 4] = [b"-----BEGIN ", b"Certificate:", b"Bag Attributes", b"\x30\x82"];

/// The endings of the files that are read in a folder, and the folders that are left out.
const EXTENSIONS: [&str; 5] = ["pem", "crt", "cert", "cer", "der"];
const SKIPPED: [&str; 4] = ["target", "node_modules", "site-packages", "__pycache__"];

/// The parts of the names of files whose certificates a test expects to be rejected.
const MEANT_TO_FAIL: [&str; 5] = ["expired", "future", "invalid", "notyet", "not_yet"];

/// The most entries that are looked at in one folder and below it, and the largest file that is read.
const MAX_ENTRIES: usize = 5000;
const MAX_BYTES: u64 = 1 << 20;

const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(86_400);

/// The periods in which the certificates are valid, as times since 1970.
#[derive(Default)]
pub(crate) struct Certificates(Vec<Range<Duration>>);

/// A period in which as many of them as possible are valid.
pub(crate) struct Validity(Range<Duration>);

/// Returns the validity period of a DER certificate. That is the third `SEQUENCE` in its `tbsCertificate`, after the
/// signature algorithm and the issuer (RFC 5280, section 4.1). The crate `x509-cert` could parse it, but would make every
/// user compile a second version of `syn`.
fn validity_of(certificate: &[u8]) -> Option<Range<Duration>> {
    let signed: Vec<AnyRef<'_>> = Vec::<AnyRef<'_>>::from_der(certificate).ok()?.first()?.decode_as().ok()?;
    let period = signed.into_iter().filter(|field| field.tag() == Tag::Sequence).nth(2)?;
    let [start, end] = period.decode_as::<[AnyRef<'_>; 2]>().ok()?.map(|time| match time.tag() {
        Tag::UtcTime => time.decode_as().map(|it: UtcTime| it.to_unix_duration()),
        _ => time.decode_as().map(|it: GeneralizedTime| it.to_unix_duration()),
    });
    Some(start.ok()?..end.ok()?)
}

/// Returns the content of a file that has the name or the first bytes of a certificate.
fn read_certificate(path: &Path, is_named: bool) -> Option<Vec<u8>> {
    let (mut file, mut content) = (inputs::open(path).ok()?, Vec::new());
    file.by_ref().take(16).read_to_end(&mut content).ok()?;
    // An older recording has no date, but has exactly the files from which the date was computed, so all of them count.
    let is_likely =
        is_named || inputs::has_recording() || BEGINNINGS.iter().any(|it| content.starts_with(it));
    (is_likely && file.read_to_end(&mut content).is_ok()).then_some(content)
}

/// Returns a time at which the certificates that `find` adds are valid, unless the default date is as good.
///
/// A finding stores the resulting time, and not the files that `find` reads. Those may be private keys that no program
/// of the run even opens.
pub(crate) fn recorded_date(find: impl FnOnce(&mut Certificates)) -> Option<Duration> {
    let compute = || {
        let mut certificates = Certificates::default();
        inputs::without_journal(|| find(&mut certificates));
        let start = certificates.validity().map(|validity| validity.start().as_millis());
        Ok(start.map_or_else(|| "none".to_owned(), |start| start.to_string()))
    };
    inputs::remember("the date of the certificates", compute).ok()?.parse().ok().map(Duration::from_millis)
}

impl Certificates {
    /// Adds a certificate in DER, or all those in PEM that a text has.
    pub(crate) fn add(&mut self, content: &[u8]) {
        let pem = find_iter(content, BEGIN).filter_map(|start| {
            let length = memchr::memmem::find(&content[start..], END)? + END.len();
            validity_of(&der::pem::decode_vec(&content[start..start + length]).ok()?.1)
        });
        self.0.extend(pem.chain(validity_of(content)));
    }

    /// Adds those of a small file, or of the files in a folder whose names suggest it, except below `hidden`.
    pub(crate) fn search(&mut self, path: &Path, hidden: Option<&Path>) {
        let (mut queue, mut entries) = (VecDeque::from([path.to_owned()]), 0);
        while let Some(next) = queue.pop_front().filter(|_| entries < MAX_ENTRIES) {
            let Ok(metadata) = inputs::metadata(&next) else { continue };
            let is_named = next.extension().is_some_and(|own| EXTENSIONS.iter().any(|it| own == *it));
            if metadata.is_file() && metadata.size <= MAX_BYTES && (is_named || next == path) {
                self.add(&read_certificate(&next, is_named).unwrap_or_default());
            } else if metadata.is_dir() && hidden != Some(&next) {
                let mut names = inputs::names(&next).unwrap_or_default();
                names.retain(|name| {
                    let lower = name.to_string_lossy().to_lowercase();
                    !lower.starts_with('.')
                        && !SKIPPED.contains(&&*lower)
                        && !MEANT_TO_FAIL.iter().any(|part| lower.contains(part))
                });
                names.sort();
                entries += 1;
                queue.extend(names.into_iter().take(MAX_ENTRIES).map(|name| next.join(name)));
            }
            entries += 1;
        }
    }

    /// Returns the period to use, unless the default date is as good. Tests also have certificates that are meant to be
    /// expired, so the latest of several equally good periods wins.
    pub(crate) fn validity(&self) -> Option<Validity> {
        let valid_at = |time: Duration| self.0.iter().filter(move |period| period.contains(&time));
        let default = Config::default().epoch;
        let starts = self.0.iter().map(|period| period.start).filter(|start| *start > default);
        let start = starts.max_by_key(|start| (valid_at(*start).count(), *start))?;
        let end = valid_at(start).map(|period| period.end).min()?;
        (valid_at(start).count() >= valid_at(default).count()).then_some(Validity(start..end))
    }
}

impl Validity {
    /// Returns a time at which a clock that is somewhat wrong still finds the certificates valid.
    pub(crate) fn start(&self) -> Duration {
        self.0.start + HOUR.min((self.0.end - self.0.start) / 2)
    }

    /// Returns the first midnight after which the certificates stay valid for two days, if there is one.
    pub(crate) fn first_day(&self) -> Option<Duration> {
        let midnight = Duration::from_secs(self.0.start.as_secs().next_multiple_of(DAY.as_secs()));
        (midnight + 2 * DAY <= self.0.end).then_some(midnight)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_date_suits_most_certificates() {
        let year = |year: u64| Duration::from_secs((year - 1970) * 31_556_952 + 1_000_000);
        let start = |periods: &[Range<u64>]| {
            let periods = periods.iter().map(|it| year(it.start)..year(it.end));
            Certificates(periods.collect()).validity().map(|it| it.0.start)
        };
        assert_eq!(start(&[2010..2040, 2015..2030]), None);
        assert_eq!(start(&[2010..2040, 2026..2027]), Some(year(2026)));
        assert_eq!(start(&[2019..2021, 2026..2027]), Some(year(2026)));
        assert_eq!(start(&[2025..2035, 2026..2027, 2040..2041]), Some(year(2026)));
    }
}

//! Diagnostics for unusable or expiring certificates.

use std::io;
use std::path::Path;
use std::time::SystemTime;

use host::file_diagnostics::{line, unreadable};
use jiff::tz::TimeZone;
use log_lines::with_causes;
use tls::{CertificateFile, CertificateFiles, CertificateProblem, Lifetime};

/// The setting that locates a certificate and its key.
#[derive(Clone, Copy, Debug)]
pub enum CertificateSetting {
    /// `tls.cert_file` and `tls.key_file`.
    Files,
    /// `tls.ca_dir`, in which the files have fixed names.
    AuthorityDirectory,
}

impl CertificateSetting {
    fn setting(self, file: CertificateFile) -> &'static str {
        match (self, file) {
            (Self::Files, CertificateFile::Chain) => "tls.cert_file",
            (Self::Files, CertificateFile::Key) => "tls.key_file",
            (Self::AuthorityDirectory, _) => "tls.ca_dir",
        }
    }
}

/// Formats each problem of a certificate. `user` is the user that must read the files.
pub fn of_certificate(
    files: &CertificateFiles,
    named_by: CertificateSetting,
    defects: &[(CertificateFile, CertificateProblem)],
    user: &str,
) -> Vec<String> {
    let lines = defects.iter().map(|(file, defect)| {
        let path = match file {
            CertificateFile::Chain => &files.chain,
            CertificateFile::Key => &files.key,
        };
        let (problem, hint) = describe(*file, defect, path, user);
        line(named_by.setting(*file), path, &problem, &hint)
    });
    lines.collect()
}

fn describe(file: CertificateFile, defect: &CertificateProblem, path: &Path, user: &str) -> (String, String) {
    let is_key = file == CertificateFile::Key;
    let path = path.display();
    let what = if is_key { "private key" } else { "certificate" };
    let converted = |how: &str| format!("convert it to PEM: openssl {how} -in {path} -out {path}.pem");
    match defect {
        CertificateProblem::Unreadable(error) => (unreadable(error, user), unreadable_hint(error)),
        CertificateProblem::ByteOrderMark => (
            "starts with a byte order mark, which some Windows editors add, and cannot be parsed as PEM"
                .to_owned(),
            "save it as UTF-8 without a byte order mark".to_owned(),
        ),
        CertificateProblem::Der if is_key => ("it is DER, not PEM".to_owned(), converted("pkey -inform DER")),
        CertificateProblem::Der => ("it is DER, not PEM".to_owned(), converted("x509 -inform DER")),
        CertificateProblem::Archive => (
            "it is a PKCS #12 archive, not PEM".to_owned(),
            converted(if is_key { "pkcs12 -nocerts -nodes" } else { "pkcs12 -nokeys" }),
        ),
        CertificateProblem::Passphrase => (
            "the key is protected by a passphrase, which is not supported".to_owned(),
            format!("remove the passphrase: openssl pkey -in {path} -out {path}.pem"),
        ),
        CertificateProblem::Nothing => (
            format!("contains no PEM {what}"),
            "`tls.cert_file` must hold the certificate and its chain, `tls.key_file` its private key"
                .to_owned(),
        ),
        CertificateProblem::Malformed(error) => (
            format!("malformed or of an unsupported type: {}", with_causes(error)),
            format!("obtain a new {what}"),
        ),
        CertificateProblem::NotYetValid(from) => (
            format!("the certificate is not valid before {}", day(*from)),
            "check this machine's clock".to_owned(),
        ),
        CertificateProblem::Expired(end) => (
            format!("the certificate expired on {}", day(*end)),
            "renew it and check why automatic renewal failed".to_owned(),
        ),
        CertificateProblem::OtherKey => (
            "the key does not match the first certificate of `tls.cert_file`".to_owned(),
            "use the key that the certificate was issued for, and put the server certificate first in \
             the chain"
                .to_owned(),
        ),
    }
}

fn unreadable_hint(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::PermissionDenied => {
            "copy it for the service, also after each renewal: install -g facteur -m 640 FILE /etc/facteur/"
                .to_owned()
        }
        _ => "correct the path or create the file".to_owned(),
    }
}

/// Formats a certificate's expiry, with a hint if its renewal is overdue.
pub fn expiry(path: &Path, lifetime: &Lifetime, now: SystemTime) -> String {
    let days = lifetime.left(now).as_secs() / (24 * 60 * 60);
    let advice =
        if lifetime.is_overdue(now) { "; renew it and check why automatic renewal failed" } else { "" };
    let path = path.display();
    let ends = day(lifetime.ends);
    format!("certificate {path}: expires on {ends}, in {days} days{advice}")
}

fn day(time: SystemTime) -> String {
    let time = jiff::Timestamp::try_from(time).unwrap_or_default();
    time.to_zoned_datetime(TimeZone::UTC).date().to_string()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn near_expiry_gets_a_hint() {
        let day = |day: u64| UNIX_EPOCH + Duration::from_secs(86_400 * day);
        let lifetime = Lifetime { begins: day(19_635), ends: day(20_000) };
        let line = |now| expiry(Path::new("/etc/mail.pem"), &lifetime, day(now));
        assert_eq!(line(19_900), "certificate /etc/mail.pem: expires on 2024-10-04, in 100 days");
        assert_eq!(
            line(19_988),
            "certificate /etc/mail.pem: expires on 2024-10-04, in 12 days; renew it and check why \
             automatic renewal failed"
        );
    }

    #[test]
    fn each_line_has_setting_path_problem_and_hint() {
        let files = CertificateFiles { chain: "/etc/mail.pem".into(), key: "/etc/mail.key".into() };
        let refused = || io::Error::from(io::ErrorKind::PermissionDenied);
        let defects = [
            (
                CertificateFile::Chain,
                CertificateProblem::Expired(UNIX_EPOCH + Duration::from_secs(86_400 * 20_000)),
            ),
            (CertificateFile::Key, CertificateProblem::Unreadable(refused())),
            (CertificateFile::Key, CertificateProblem::Der),
        ];
        let lines = of_certificate(&files, CertificateSetting::Files, &defects, "the user facteur");
        let expected = [
            "settings: `tls.cert_file` (/etc/mail.pem): the certificate expired on 2024-10-04; renew it \
             and check why automatic renewal failed",
            "settings: `tls.key_file` (/etc/mail.key): not readable by the user facteur; copy it for the \
             service, also after each renewal: install -g facteur -m 640 FILE /etc/facteur/",
            "settings: `tls.key_file` (/etc/mail.key): it is DER, not PEM; convert it to PEM: openssl \
             pkey -inform DER -in /etc/mail.key -out /etc/mail.key.pem",
        ];
        assert_eq!(lines, expected);
    }
}

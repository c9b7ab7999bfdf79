//! Tests of the diagnostics for unusable certificate files.

use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::*;

/// Replaces one of two valid files with the output of `spoil`, and returns the diagnosed problems.
fn problems(
    file: CertificateFile,
    spoil: impl Fn(&CertificatePem) -> Vec<u8>,
) -> Vec<(CertificateFile, CertificateProblem)> {
    let directory = tempfile::tempdir().unwrap();
    let pem = authority().issue_server(&names(&["mail.example.org"]), validity()).unwrap();
    let files = write(directory.path(), "server", &pem);
    let path = match file {
        CertificateFile::Chain => &files.chain,
        CertificateFile::Key => &files.key,
    };
    std::fs::write(path, spoil(&pem)).unwrap();
    files.diagnose(today())
}

#[test]
fn each_problem_is_attributed_to_its_file() {
    use CertificateFile::{Chain, Key};
    let other = || authority().issue_server(&names(&["b"]), validity()).unwrap();
    let marked = |text: &str| [b"\xEF\xBB\xBF", text.as_bytes()].concat();
    let wide = |text: &str| {
        let units = text.encode_utf16().flat_map(u16::to_le_bytes);
        [0xFF, 0xFE].into_iter().chain(units).collect()
    };
    let der = |pem: &CertificatePem| CertificateDer::from_pem_slice(pem.chain.as_bytes()).unwrap().to_vec();
    let key_der = |pem: &CertificatePem| {
        let key = PrivateKeyDer::from_pem_slice(pem.key.as_bytes()).unwrap();
        key.secret_der().to_vec()
    };
    let locked = |pem: &CertificatePem| pem.key.replace("PRIVATE", "ENCRYPTED PRIVATE").into_bytes();
    let chain_without_mark_at_its_begin =
        |pem: &CertificatePem| [pem.chain.as_bytes(), &marked(&pem.chain)].concat();
    type Spoil<'a> = &'a dyn Fn(&CertificatePem) -> Vec<u8>;
    let cases: [(CertificateFile, Spoil<'_>, &str); 13] = [
        (Chain, &|pem| marked(&pem.chain), "ByteOrderMark"),
        (Chain, &chain_without_mark_at_its_begin, "ByteOrderMark"),
        (Chain, &|pem| wide(&pem.chain), "ByteOrderMark"),
        (Chain, &der, "Der"),
        (Chain, &|pem| pem.key.as_bytes().to_vec(), "Nothing"),
        (Chain, &|_| Vec::new(), "Nothing"),
        (Chain, &|_| vec![0x30, 0x82, 9, 9, 2, 1, 3], "Archive"),
        (Key, &|pem| marked(&pem.key), "ByteOrderMark"),
        (Key, &key_der, "Der"),
        (Key, &locked, "Passphrase"),
        (Key, &|pem| pem.chain.as_bytes().to_vec(), "Nothing"),
        (Key, &|_| other().key.as_bytes().to_vec(), "OtherKey"),
        (Chain, &|_| b"-----BEGIN CERTIFICATE-----\n".to_vec(), "Malformed"),
    ];
    for (number, (file, spoil, expected)) in cases.into_iter().enumerate() {
        let problems = problems(file, spoil);
        assert_eq!(problems.len(), 1, "case {number}: {problems:?}");
        assert_eq!(problems[0].0, file, "case {number}: {problems:?}");
        assert!(format!("{:?}", problems[0].1).starts_with(expected), "case {number}: {problems:?}");
    }
}

#[test]
fn validity_period_is_checked() {
    let directory = tempfile::tempdir().unwrap();
    let pem = authority().issue_server(&names(&["a"]), validity()).unwrap();
    let files = write(directory.path(), "server", &pem);
    assert!(files.diagnose(today()).is_empty());
    let late = files.diagnose(today() + DAY * 366);
    let end = today() + DAY * 365;
    assert!(
        matches!(late[..], [(CertificateFile::Chain, CertificateProblem::Expired(at))] if at == end),
        "{late:?}"
    );
    let early = files.diagnose(today() - DAY);
    assert!(matches!(early[..], [(CertificateFile::Chain, CertificateProblem::NotYetValid(_))]), "{early:?}");
}

#[test]
fn swapped_files_are_both_reported() {
    let directory = tempfile::tempdir().unwrap();
    let pem = authority().issue_server(&names(&["a"]), validity()).unwrap();
    let CertificateFiles { chain, key } = write(directory.path(), "server", &pem);
    let problems = CertificateFiles { chain: key, key: chain }.diagnose(today());
    let [
        (CertificateFile::Chain, CertificateProblem::Nothing),
        (CertificateFile::Key, CertificateProblem::Nothing),
    ] = &problems[..]
    else {
        panic!("{problems:?}");
    };
}

#[test]
fn missing_files_are_both_reported() {
    let directory = tempfile::tempdir().unwrap();
    let files = CertificateFiles {
        chain: directory.path().join("server.pem"),
        key: directory.path().join("server.key"),
    };
    let problems = files.diagnose(today());
    let [
        (CertificateFile::Chain, CertificateProblem::Unreadable(chain)),
        (CertificateFile::Key, CertificateProblem::Unreadable(key)),
    ] = &problems[..]
    else {
        panic!("{problems:?}");
    };
    assert_eq!(chain.kind(), std::io::ErrorKind::NotFound);
    assert_eq!(key.kind(), std::io::ErrorKind::NotFound);
}

//! Where the current `ca.pem` and certificates are: in `tls.ca_dir`, or renewed in the data directory if that is read-only.

use std::fs::{self, DirBuilder, Permissions};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use host::durable_file;
use host::exit::{Exit, Failure, OrExit};
use rustix::fs::{Access, access};
use tls::{CertificateFiles, LocalCa, TlsError, TrustedCas};

/// Subdirectory of the data directory for issued and renewed files when the CA directory is read-only.
const ISSUED_DIRECTORY: &str = "issued";

/// The files of a process's `tls.ca_dir`. A renewed file counts only while it is newer than the one that the operator has installed.
#[derive(Clone, Debug)]
pub struct CaFiles {
    pub(crate) directory: PathBuf,
    pub(crate) issued: PathBuf,
    /// A mounted Secret is read-only, and so is `/etc` for the packaged service.
    pub(crate) is_writable: bool,
}

impl CaFiles {
    /// Returns the files of the process with this `tls.ca_dir` and data directory.
    pub fn new(ca_dir: &Path, data_dir: &Path) -> Self {
        let directory = data_dir.join(ca_dir);
        let is_writable = !directory.exists() || access(&directory, Access::WRITE_OK).is_ok();
        Self { directory, issued: data_dir.join(ISSUED_DIRECTORY), is_writable }
    }

    /// Returns the directory of the current `ca.pem`.
    pub fn authority_directory(&self) -> &Path {
        if let Ok(fetched) = read_trusted(&self.issued)
            && read_trusted(&self.directory).is_ok_and(|installed| fetched.is_ahead_of(&installed))
        {
            return &self.issued;
        }
        &self.directory
    }

    /// Returns the path of the current `ca.pem`.
    pub fn authorities(&self) -> PathBuf {
        self.authority_directory().join("ca.pem")
    }

    /// Returns the current certificate with this file stem. Renewal keeps the key.
    pub fn certificate(&self, stem: &str) -> CertificateFiles {
        let pem = format!("{stem}.pem");
        let installed = CertificateFiles {
            chain: self.directory.join(&pem),
            key: self.directory.join(format!("{stem}.key")),
        };
        let renewed = CertificateFiles { chain: self.issued.join(pem), key: installed.key.clone() };
        if let Some(new) = renewed.lifetime_with_key()
            && installed.lifetime_with_key().is_some_and(|old| old.begins <= new.begins)
        {
            return renewed;
        }
        installed
    }

    pub(crate) fn trusted(&self) -> Result<TrustedCas, Failure> {
        read_trusted(self.authority_directory())
    }

    pub(crate) fn has_ca_key(&self) -> bool {
        self.directory.join("ca.key").exists()
    }

    /// Loads the current CA with its key.
    pub(crate) fn authority(&self) -> Result<LocalCa, TlsError> {
        let current = self.authority_directory();
        let has_key = self.has_ca_key() && current.join("ca.key").exists();
        let authority = LocalCa::load(if has_key { current } else { &self.directory })?;
        if self.is_writable {
            return Ok(authority);
        }
        self.create_issued().map_err(|source| TlsError::WriteFile { path: self.issued.clone(), source })?;
        Ok(authority.issuing_to(self.issued.clone()))
    }

    /// Stores a renewed file.
    pub(crate) fn store(&self, name: &str, content: &str) -> Result<(), Failure> {
        let directory = if self.is_writable {
            &self.directory
        } else {
            self.create_issued().or_exit(Exit::CannotCreate, self.issued.display())?;
            &self.issued
        };
        let path = directory.join(name);
        durable_file::replace(&path, content.as_bytes()).or_exit(Exit::CannotCreate, path.display())?;
        if path.extension().is_some_and(|extension| extension == "pem") {
            fs::set_permissions(&path, Permissions::from_mode(0o644))
                .or_exit(Exit::CannotCreate, path.display())?;
        }
        Ok(())
    }

    fn create_issued(&self) -> std::io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.issued)
    }
}

fn read_trusted(directory: &Path) -> Result<TrustedCas, Failure> {
    let path = directory.join("ca.pem");
    TrustedCas::parse(&read_text(&path)?).or_exit(Exit::Config, path.display())
}

pub(crate) fn read_text(path: &Path) -> Result<String, Failure> {
    host::text_file::read(path, host::bounded_file::SECRET_BYTES_MAX).or_exit(Exit::Config, path.display())
}

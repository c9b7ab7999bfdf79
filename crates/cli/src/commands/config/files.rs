//! Checks the files and directories that the settings name, as a starting server would see them.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use data_dir::at_rest;
use host::exit::Failure;
use host::file_diagnostics;
use pki::CaFiles;
use pki::cluster_keys::ClusterKeys;
use pki::diagnostics::{self, CertificateSetting};
use rustix::fs::{Access, access};
use server::compose::static_topology::StaticTopology;
use server::compose::{host_name, name_in_cluster};
use server::options::{self, user_sources};
use settings::{Role, Settings, SmarthostTls};
use tls::{CertificateFiles, Clock, ClusterFiles, PeerIdentity};

/// Directories that systemd creates for `deploy/facteur.service` at each start, so they need not exist yet.
const SERVICE_DIRECTORIES: [&str; 4] =
    ["/var/lib/facteur", "/run/facteur", "/var/log/facteur", "/var/cache/facteur"];

/// The settings whose files must hold a secret. A database or rspamd may need no password.
const REQUIRED_SECRETS: [&str; 9] = [
    "backup.s3_secret_file",
    "console.client_secret_file",
    "offload.s3_secret_file",
    "ldap.password_file",
    "oauth.client_secret_file",
    "passthrough.master_password_file",
    "submission.password_file",
    "submission.srs_secret_file",
    "webhook.secret_file",
];
/// The other settings whose files the server reads as a secret.
const OTHER_SECRETS: [&str; 3] = ["backup.key_file", "rspamd.password_file", "sql.password_file"];

/// The context of the file checks.
pub struct FileCheck<'a> {
    pub settings: &'a Settings,
    pub settings_file: Option<&'a Path>,
    /// The server's data directory, if known.
    pub data: Option<PathBuf>,
    /// Whether the server runs as a system service.
    pub is_service: bool,
    /// The user to name in messages.
    pub user: String,
}

impl FileCheck<'_> {
    /// Returns everything that would stop the server from starting or serving, one line each.
    pub fn problems(&self) -> Vec<String> {
        let mut found = Vec::new();
        if let Some(Err(error)) = self.settings_file.map(File::open) {
            let file = self.settings_file.unwrap_or(Path::new("")).display();
            let problem = file_diagnostics::unreadable(&error, &self.user);
            found.push(format!(
                "settings: --config ({file}): {problem}; set its mode to 640 and its group to that user's"
            ));
        }
        self.certificates(&mut found);
        self.others(&mut found);
        found.extend(options::otlp::Otlp::of(self.settings).problems);
        self.writable_paths(&mut found);
        if self.has_any_role(&[Role::Storage]) {
            found.extend(at_rest::problems(self.settings, self.data.as_deref()));
            found.extend(options::sieve::site_scripts(self.settings).reload());
        }
        found
    }

    /// Checks the certificates that the server does not issue itself.
    fn certificates(&self, found: &mut Vec<String>) {
        if let Some(given) = self.given() {
            self.pair(&given, CertificateSetting::Files, found);
        }
        let Some(directory) = self.in_data_dir(&self.settings.tls.ca_dir) else {
            return;
        };
        let files = self.ca_files(&directory);
        let key = "tls.ca_dir";
        let has = |name: &str| directory.join(name).exists();
        if has("ca.key") {
            self.pair(&named(&directory, "ca"), CertificateSetting::AuthorityDirectory, found);
        } else if has("ca.pem") {
            let before = found.len();
            for name in self.names() {
                self.pair(&files.certificate(&name), CertificateSetting::AuthorityDirectory, found);
            }
            if found.len() == before {
                self.cluster_certificates(&files, found);
            }
            self.secret(&directory, found);
        } else if self.roles().is_ok_and(|roles| !roles.is_empty()) {
            let problem = "no cluster CA found";
            let hint = "run `facteur node invite` on a storage node and `facteur join` here; or create a CA with `facteur pki init`, \
                 then a certificate for each process with `facteur pki issue`";
            found.push(file_diagnostics::line(key, &directory, problem, hint));
        }
    }

    /// Checks that peers would accept the process's cluster certificates.
    fn cluster_certificates(&self, ca_files: &CaFiles, found: &mut Vec<String>) {
        for name in self.roles().unwrap_or_default() {
            let Ok(identity) = format!("facteur://{}", name.replacen('-', "/", 1)).parse::<PeerIdentity>()
            else {
                continue;
            };
            let CertificateFiles { chain, key } = ca_files.certificate(&name);
            let authorities = ca_files.authorities();
            let files = ClusterFiles { authorities, chain, key };
            if let Err(failure) = pki::load_cluster_certificate(files, &identity, Clock::system()) {
                found.push(failure.lines().join("; "));
            }
        }
    }

    /// Checks the storage nodes' shared secret, which is created next to the CA.
    fn secret(&self, directory: &Path, found: &mut Vec<String>) {
        let path = ClusterKeys::path(directory);
        if self.has_any_role(&[Role::Storage])
            && let Err(error) = File::open(&path)
        {
            let problem = file_diagnostics::unreadable(&error, &self.user);
            let hint = "copy it from the directory in which `facteur pki init` created it";
            found.push(file_diagnostics::line("tls.ca_dir", &path, &problem, hint));
        }
    }

    /// Returns the CA and password files of the external services that are in use, by setting.
    fn service_files(&self) -> impl Iterator<Item = (&'static str, Option<&PathBuf>)> {
        let Settings { tls, oauth, submission, rspamd, webhook, passthrough, .. } = self.settings;
        let stores = self.has_any_role(&[Role::Storage]);
        let console = &self.settings.console;
        let has_console = stores && console.enabled;
        let uses_oauth = stores && oauth.issuer.is_some();
        let sends = stores && submission.smarthost.is_some();
        let uses_rspamd = stores && rspamd.url.is_some();
        let posts = stores && webhook.url.is_some();
        let uses_tls = sends && submission.tls != SmarthostTls::None;
        let forwards = self.has_any_role(&[Role::Proxy]) && options::passthrough::is_enabled(self.settings);
        let files = [
            (true, "tls.client_ca_file", tls.client_ca_file.as_ref()),
            (uses_oauth, "oauth.client_secret_file", oauth.client_secret_file.as_ref()),
            (has_console, "console.client_secret_file", console.client_secret_file.as_ref()),
            (has_console, "console.logo_file", console.logo_file.as_ref()),
            (uses_oauth, "oauth.ca_file", Some(&oauth.ca_file)),
            (uses_tls, "submission.ca_file", Some(&submission.ca_file)),
            (sends, "submission.password_file", submission.password_file.as_ref()),
            (stores, "submission.srs_secret_file", submission.srs_secret_file.as_ref()),
            (forwards, "passthrough.ca_file", Some(&passthrough.ca_file)),
            (forwards, "passthrough.master_password_file", passthrough.master_password_file.as_ref()),
            (posts, "webhook.ca_file", Some(&webhook.ca_file)),
            (posts, "webhook.secret_file", webhook.secret_file.as_ref()),
            (uses_rspamd, "rspamd.ca_file", Some(&rspamd.ca_file)),
            (uses_rspamd, "rspamd.password_file", rspamd.password_file.as_ref()),
        ];
        files.into_iter().filter(|(is_used, ..)| *is_used).map(|(_, setting, file)| (setting, file))
    }

    /// Checks the CA, password and key files for external services.
    fn others(&self, found: &mut Vec<String>) {
        let stores = self.has_any_role(&[Role::Storage]);
        let mut files: Vec<_> = self.service_files().collect();
        if stores {
            files.extend(user_sources::files(self.settings));
            files.extend(options::destination::files(self.settings));
        }
        let before = found.len();
        for (setting, file) in files {
            if let Some((file, Err(error))) = file.map(|file| (file, File::open(file))) {
                let problem = file_diagnostics::unreadable(&error, &self.user);
                found.push(file_diagnostics::line(
                    setting,
                    file,
                    &problem,
                    "correct the path or create the file",
                ));
            } else if let Some(file) = file
                && REQUIRED_SECRETS.contains(&setting)
                && let Err(failure) = options::read_required_secret(setting, file)
            {
                found.push(failure.lines().join("; "));
            } else if let Some(file) = file
                && OTHER_SECRETS.contains(&setting)
                && let Err(failure) = options::read_secret(setting, file)
            {
                found.push(failure.lines().join("; "));
            }
        }
        if stores
            && found.len() == before
            && options::webhook::problems(self.settings).is_empty()
            && let Err(failure) = server::compose::webhook::receiver(self.settings)
        {
            found.push(failure.lines().join("; "));
        }
    }

    /// Returns the expiry of each existing certificate, one line each.
    pub fn expiries(&self) -> Vec<String> {
        let kept = self.in_data_dir(&self.settings.tls.ca_dir);
        let kept = kept.iter().flat_map(|directory| {
            let files = self.ca_files(directory);
            let authority = named(files.authority_directory(), "ca");
            self.names().into_iter().map(move |name| files.certificate(&name)).chain([authority])
        });
        let now = host::now();
        let files = self.given().into_iter().chain(kept);
        let expiries =
            files.filter_map(|files| Some(diagnostics::expiry(&files.chain, &files.lifetime()?, now)));
        expiries.collect()
    }

    /// Returns the files of the CA directory, which may have been renewed in the data directory.
    fn ca_files(&self, directory: &Path) -> CaFiles {
        CaFiles::new(directory, self.data.as_deref().unwrap_or(&self.settings.server.data_dir))
    }

    /// Returns the externally issued certificate, if one is configured.
    fn given(&self) -> Option<CertificateFiles> {
        let tls = &self.settings.tls;
        let given = tls.cert_file.clone().zip(tls.key_file.clone());
        given.map(|(chain, key)| CertificateFiles { chain, key })
    }

    /// Returns the names of the process's certificates in the CA directory.
    fn names(&self) -> Vec<String> {
        let shows_own = self.given().is_none() && options::faces_clients(self.settings);
        let mail = shows_own.then(|| "server".to_owned());
        mail.into_iter().chain(self.roles().unwrap_or_default()).collect()
    }

    /// Returns whether the process has any of these roles.
    fn has_any_role(&self, any: &[Role]) -> bool {
        self.settings.server.roles.iter().any(|role| any.contains(role))
    }

    /// Returns the names of the process's cluster certificates.
    fn roles(&self) -> Result<Vec<String>, Failure> {
        if !StaticTopology::of(self.settings)?.is_networked() {
            return Ok(Vec::new());
        }
        let name = name_in_cluster(self.settings, &host_name(self.settings))?;
        Ok(self
            .settings
            .server
            .roles
            .iter()
            .map(|role| format!("{}-{}", role.word(), name.as_str()))
            .collect())
    }

    fn pair(&self, files: &CertificateFiles, named_by: CertificateSetting, found: &mut Vec<String>) {
        let defects = files.diagnose(host::now());
        found.extend(diagnostics::of_certificate(files, named_by, &defects, &self.user));
    }

    /// Checks the paths that the server writes to.
    fn writable_paths(&self, found: &mut Vec<String>) {
        let Settings { log, listen, server, .. } = self.settings;
        let mut check = |setting: &str, path: &Path, writable: io::Result<()>, hint: &str| {
            if let Err(error) = writable {
                let problem = match error.kind() {
                    io::ErrorKind::PermissionDenied => format!("not writable by {}", self.user),
                    _ => format!("not writable: {error}"),
                };
                found.push(file_diagnostics::line(setting, path, &problem, hint));
            }
        };
        for (setting, file) in [
            ("log.file", &log.file),
            ("log.auth_log_file", &log.auth_log_file),
            ("log.audit_log_file", &log.audit_log_file),
        ] {
            if let Some(file) = file {
                check(setting, file, self.file(file), file_diagnostics::LOG_HINT);
            }
        }
        if let Some(data) = &self.data {
            let hint = "make the server's user its owner, or change `server.data_dir`";
            check("server.data_dir", data, self.directory(data), hint);
        }
        let sockets = [
            (Role::Lmtp, "listen.lmtp_socket", &listen.lmtp_socket),
            (Role::Lmtp, "listen.lookup_socket", &listen.lookup_socket),
            (Role::Proxy, "listen.sasl_socket", &listen.sasl_socket),
            (Role::Storage, "listen.admin_socket", &listen.admin_socket),
        ];
        for (role, setting, socket) in sockets {
            let socket = socket.as_ref();
            let socket = socket.filter(|socket| socket.is_absolute() && server.roles.contains(&role));
            if let Some((socket, folder)) = socket.and_then(|socket| Some((socket, socket.parent()?))) {
                let hint =
                    "choose a directory that the server can write to, such as /run/facteur for the service";
                check(setting, socket, self.folder(folder), hint);
            }
        }
    }

    /// Resolves a path relative to the data directory.
    fn in_data_dir(&self, path: &Path) -> Option<PathBuf> {
        if path.is_absolute() { Some(path.to_owned()) } else { Some(self.data.as_ref()?.join(path)) }
    }

    /// Checks that a file can be appended to or created.
    fn file(&self, path: &Path) -> io::Result<()> {
        match fs::metadata(path) {
            Ok(metadata) if metadata.is_dir() => Err(io::Error::from(io::ErrorKind::IsADirectory)),
            Ok(_) => Ok(access(path, Access::WRITE_OK)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.folder(path.parent().unwrap_or(Path::new("")))
            }
            Err(error) => Err(error),
        }
    }

    /// Checks that files can be created in a directory that the server does not create itself.
    fn folder(&self, path: &Path) -> io::Result<()> {
        let path = if path.as_os_str().is_empty() { Path::new(".") } else { path };
        match fs::metadata(path) {
            Ok(metadata) if !metadata.is_dir() => Err(io::Error::from(io::ErrorKind::NotADirectory)),
            Ok(_) => Ok(access(path, Access::WRITE_OK | Access::EXEC_OK)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound && self.is_made(path) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Checks that a directory is writable or can be created with its parents.
    fn directory(&self, path: &Path) -> io::Result<()> {
        match (self.folder(path), path.parent()) {
            (Err(error), Some(parent)) if error.kind() == io::ErrorKind::NotFound => self.directory(parent),
            (outcome, _) => outcome,
        }
    }

    fn is_made(&self, path: &Path) -> bool {
        let made = SERVICE_DIRECTORIES.iter().any(|directory| path.starts_with(directory));
        self.is_service && made
    }
}

fn named(directory: &Path, name: &str) -> CertificateFiles {
    CertificateFiles {
        chain: directory.join(format!("{name}.pem")),
        key: directory.join(format!("{name}.key")),
    }
}

#[cfg(test)]
mod tests {
    use testkit::settings_of;
    use tls::LocalCa;

    use super::*;

    #[test]
    fn expiry_of_each_certificate_is_reported() {
        tls::init();
        let directory = tempfile::tempdir().expect("a directory");
        let authority = LocalCa::open(directory.path(), host::now()).expect("made");
        authority.server_certificate(&[], host::now()).expect("issued");
        let path = directory.path().display().to_string();
        let settings = settings_of(&[("tls.ca_dir", &path)]);
        let check = FileCheck {
            settings: &settings,
            settings_file: None,
            data: None,
            is_service: false,
            user: "this user".to_owned(),
        };
        let expiries = check.expiries();
        assert_eq!(expiries.len(), 2, "{expiries:?}");
        assert!(expiries[0].starts_with(&format!("certificate {path}/server.pem: expires on ")));
        assert!(expiries[0].ends_with(", in 364 days"), "{}", expiries[0]);
        assert!(expiries[1].starts_with(&format!("certificate {path}/ca.pem: expires on ")));
    }

    /// Returns the problems with these settings. `DIR` stands for a directory that holds an empty file, and one in UTF-16.
    fn problems(assignments: &[(&str, &str)]) -> Vec<String> {
        tls::init();
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().display().to_string();
        fs::write(directory.path().join("file"), "").expect("written");
        fs::write(directory.path().join("wide"), "k\0e\0y\0").expect("written");
        let data = ("server.data_dir", "DIR/data/mail");
        let assignments = std::iter::once(&data).chain(assignments);
        let assignments = assignments.map(|(key, value)| (*key, value.replace("DIR", &path)));
        let settings = settings_of(&assignments.collect::<Vec<_>>());
        let check = FileCheck {
            data: Some(settings.server.data_dir.clone()),
            settings: &settings,
            settings_file: None,
            is_service: true,
            user: "this user".to_owned(),
        };
        check.problems().into_iter().map(|line| line.replace(&path, "DIR")).collect()
    }

    #[test]
    fn creatable_paths_pass() {
        let none: Vec<String> = Vec::new();
        assert_eq!(problems(&[]), none);
        let writable = [
            ("log.file", "DIR/facteur.log"),
            ("log.auth_log_file", "DIR/file"),
            ("listen.lmtp_socket", "/run/facteur/lmtp.sock"),
            ("listen.admin_socket", "DIR/admin.sock"),
        ];
        assert_eq!(problems(&writable), none);
    }

    #[test]
    fn secret_in_another_encoding_is_reported() {
        for (service, setting) in [
            (("backup.destination", "DIR/backup"), "backup.key_file"),
            (("rspamd.url", "http://127.0.0.1:11334"), "rspamd.password_file"),
        ] {
            let reported = problems(&[service, (setting, "DIR/wide")]);
            let names_cause = |line: &String| line.contains(setting) && line.contains("UTF-16");
            assert!(reported.iter().any(names_cause), "{reported:#?}");
        }
    }

    #[test]
    fn each_unusable_file_is_reported_with_its_setting() {
        let reported = problems(&[
            ("server.data_dir", "DIR/file"),
            ("log.file", "DIR/none/facteur.log"),
            ("log.auth_log_file", "DIR"),
            ("listen.lmtp_socket", "DIR/none/lmtp.sock"),
            ("listen.sasl_socket", "DIR/none/sasl.sock"),
            ("listen.admin_socket", "DIR/file/admin.sock"),
            ("tls.client_ca_file", "DIR/clients.pem"),
            ("submission.smarthost", "mail.example.org:587"),
            ("submission.ca_file", "DIR/file"),
            ("submission.user", "facteur"),
            ("submission.password_file", "DIR/password"),
            ("tls.cert_file", "DIR/none.pem"),
            ("tls.key_file", "DIR/file"),
            ("cluster.nodes", "1=127.0.0.1:7700"),
            ("listen.rpc", "127.0.0.1:7700"),
        ]);
        let expected = [
            "settings: `tls.cert_file` (DIR/none.pem): no such file; ",
            "settings: `tls.key_file` (DIR/file): contains no PEM private key",
            "settings: `tls.ca_dir` (DIR/file/tls): no cluster CA found",
            "settings: `tls.client_ca_file` (DIR/clients.pem): no such file; ",
            "settings: `submission.password_file` (DIR/password): no such file; ",
            "settings: `log.file` (DIR/none/facteur.log): ",
            "settings: `log.auth_log_file` (DIR): ",
            "settings: `server.data_dir` (DIR/file): ",
            "settings: `listen.lmtp_socket` (DIR/none/lmtp.sock): ",
            "settings: `listen.sasl_socket` (DIR/none/sasl.sock): ",
            "settings: `listen.admin_socket` (DIR/file/admin.sock): ",
        ];
        assert_eq!(reported.len(), expected.len(), "{reported:#?}");
        for (line, expected) in reported.iter().zip(expected) {
            assert!(line.starts_with(expected), "{line}");
        }
    }
}

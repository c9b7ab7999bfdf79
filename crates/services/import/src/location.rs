//! Parses the source and target locations given on the command line.

use std::collections::HashMap;
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use mailstore::StoreError;
use tls::MailClient;

use crate::accounts::AccountEntry;
use crate::error::ImportError;
use crate::files::file_name;
use crate::files::manifest::Manifest;
use crate::identity::AccountIdentity;
use crate::server::{Security, Server};

/// The location of a site's accounts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MailLocation {
    /// On an IMAP server.
    Imap(Url),
    /// In Maildirs.
    Maildir(Template),
    /// In mbox files: a directory, and the path of INBOX if that is elsewhere.
    Mbox(Template, Option<Template>),
}

/// The URL of an IMAP, POP3 or ManageSieve server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Url {
    host: String,
    port: u16,
    is_implicit: bool,
}

/// A path template: `%u` is the user name, `%n` its local part and `%d` its domain.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Template(String);

/// A URL scheme, its default port, and whether it uses implicit TLS.
type Scheme = (&'static str, u16, bool);

const IMAP: [Scheme; 2] = [("imaps", 993, true), ("imap", 143, false)];
const POP3: [Scheme; 2] = [("pop3s", 995, true), ("pop3", 110, false)];
const SIEVE: [Scheme; 1] = [("sieve", 4190, false)];

impl FromStr for MailLocation {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Some(path) = text.strip_prefix("maildir:") {
            return Ok(Self::Maildir(Template(path.to_owned())));
        }
        if let Some(path) = text.strip_prefix("mbox:") {
            let (root, inbox) =
                path.split_once(":INBOX=").map_or((path, None), |(root, inbox)| (root, Some(inbox)));
            let inbox = inbox.map(|path| Template(path.to_owned()));
            return Ok(Self::Mbox(Template(root.to_owned()), inbox));
        }
        let url = Url::parse(text, &IMAP).map(Self::Imap);
        url.ok_or(if text.contains("://") && text.contains('@') {
            "a URL must not contain credentials; use --user and --password-file"
        } else {
            "expected imaps://HOST, imap://HOST, maildir:DIR or mbox:DIR"
        })
    }
}

impl MailLocation {
    /// Checks that the files of a user whose name is not part of the address exist. Such a name may hold a password in the
    /// wrong column, so the error shows the template instead of the path.
    pub(crate) fn check_path(&self, account: &AccountEntry) -> Result<(), ImportError> {
        match self {
            Self::Maildir(template) | Self::Mbox(template, _)
                if !account.address.as_str().starts_with(&account.user) =>
            {
                let found = template.of(&account.user).metadata();
                found.map(drop).map_err(ImportError::file(template.0.as_ref()))
            }
            Self::Imap(_) | Self::Maildir(_) | Self::Mbox(..) => Ok(()),
        }
    }

    /// Checks that a template does not lead an import to the export of another holder of the address, in this cluster or
    /// in one that it replaces. `is_predecessor` tells that from the ID of another cluster.
    ///
    /// # Errors
    /// Names both accounts.
    pub async fn check_exported_account(
        &self,
        user: &str,
        account: &AccountIdentity,
        is_predecessor: impl AsyncFnOnce(&str) -> Result<bool, StoreError>,
    ) -> Result<(), ImportError> {
        let (Self::Maildir(template) | Self::Mbox(template, _)) = self else {
            return Ok(());
        };
        let root = template.of(user);
        // The import itself reports an unreadable manifest.
        let (Ok(Some(manifest)), Some(cluster)) = (Manifest::read(&root), account.cluster) else {
            return Ok(());
        };
        let remedy = "to give it that mail, name the directory without %u, %n or %d";
        let checked = manifest.check_owner(&root, account, remedy);
        if root.as_os_str() == template.0.as_str() || checked.is_ok() {
            return Ok(());
        }
        // An account that was created for a migration from another cluster has no ID in common with its export.
        let is_comparable = match &manifest.owner.cluster {
            _ if account.restored_from.is_some() => true,
            Some(origin) => *origin == cluster.to_string() || is_predecessor(origin).await?,
            None => false,
        };
        if is_comparable { checked } else { Ok(()) }
    }

    /// Returns whether this is the export of another account of the same cluster.
    #[must_use]
    pub fn is_export_of_another(&self, user: &str, account: &AccountIdentity) -> bool {
        let (Self::Maildir(template) | Self::Mbox(template, _)) = self else {
            return false;
        };
        let root = template.of(user);
        let Ok(Some(manifest)) = Manifest::read(&root) else {
            return false;
        };
        let is_of_cluster =
            account.cluster.is_some_and(|own| manifest.owner.cluster == Some(own.to_string()));
        is_of_cluster && account.conflict(manifest.owner.id.as_deref(), &root).is_some()
    }

    /// Returns the directory of a user's files; `None` for a server.
    #[must_use]
    pub fn directory(&self, user: &str) -> Option<PathBuf> {
        match self {
            Self::Maildir(template) | Self::Mbox(template, _) => Some(template.of(user)),
            Self::Imap(_) => None,
        }
    }

    /// Checks that an export gives each account a directory of its own.
    ///
    /// # Errors
    /// Names the first directory that two accounts would share.
    pub fn check_distinct(&self, accounts: &[AccountEntry]) -> Result<(), ImportError> {
        let (Self::Maildir(template) | Self::Mbox(template, _)) = self else {
            return Ok(());
        };
        let mut owners = HashMap::new();
        for account in accounts {
            let path = template.of(&account.user);
            let address = &account.address;
            if let Some(other) = owners.insert(path.clone(), address).filter(|other| *other != address) {
                let reason =
                    format!("both {other} and {address} would be exported there; use %u, or %d and %n");
                return Err(ImportError::Occupied { path, reason });
            }
        }
        Ok(())
    }
}

impl fmt::Display for MailLocation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Imap(url) => {
                let scheme = if url.is_implicit { "imaps" } else { "imap" };
                write!(formatter, "{scheme}://{}:{}", url.host, url.port)
            }
            Self::Maildir(path) => write!(formatter, "maildir:{}", path.0),
            Self::Mbox(path, None) => write!(formatter, "mbox:{}", path.0),
            Self::Mbox(path, Some(inbox)) => write!(formatter, "mbox:{}:INBOX={}", path.0, inbox.0),
        }
    }
}

impl Url {
    /// Parses the URL of a POP3 server.
    ///
    /// # Errors
    /// Returns the expected syntax.
    pub fn of_pop3(text: &str) -> Result<Self, &'static str> {
        Self::parse(text, &POP3).ok_or("expected pop3s://HOST or pop3://HOST")
    }

    /// Parses the URL of a ManageSieve server.
    ///
    /// # Errors
    /// Returns the expected syntax.
    pub fn of_sieve(text: &str) -> Result<Self, &'static str> {
        Self::parse(text, &SIEVE).ok_or("expected sieve://HOST")
    }

    /// Returns the ManageSieve server that belongs to this IMAP server. With an unusual port, as of a tunnel, the host's
    /// standard ports may be another server's, which must not be sent the password.
    pub(crate) fn sieve_beside(&self) -> Option<Self> {
        let [(_, port, is_implicit)] = SIEVE;
        let is_standard = IMAP.iter().any(|(_, standard, _)| *standard == self.port);
        is_standard.then(|| Self { host: self.host.clone(), port, is_implicit })
    }

    fn parse(text: &str, schemes: &[Scheme]) -> Option<Self> {
        let (scheme, rest) = text.split_once("://")?;
        let (_, port, is_implicit) = schemes.iter().find(|(known, ..)| *known == scheme)?;
        let rest = rest.trim_suffix('/');
        // An IPv6 address contains colons too.
        let named = rest.rsplit_once(':').filter(|(host, _)| !host.contains(':') || host.ends_with(']'));
        let (host, port) = match named {
            Some((host, port)) => (host, port.parse().ok()?),
            None => (rest, *port),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let is_host = !host.is_empty() && !host.contains(['/', '@', ' ']);
        is_host.then(|| Self { host: host.to_owned(), port, is_implicit: *is_implicit })
    }

    /// Returns the server to connect to. Without a TLS client, the connection is plaintext.
    #[must_use]
    pub fn server(&self, tls: Option<&MailClient>) -> Server {
        let security = match tls.cloned() {
            None => Security::None,
            Some(client) if self.is_implicit => Security::Implicit(client),
            Some(client) => Security::StartTls(client),
        };
        Server::new(self.host.clone(), self.port, security)
    }
}

impl Template {
    /// Returns the path of a user. Each substituted value stays within one path component.
    #[must_use]
    pub fn of(&self, user: &str) -> PathBuf {
        let (name, domain) = user.split_once('@').unwrap_or((user, ""));
        let domain = if domain.is_empty() { String::new() } else { file_name(domain) };
        let mut path = String::with_capacity(self.0.len());
        let mut rest = self.0.as_str();
        while let Some((before, after)) = rest.split_once('%') {
            path.push_str(before);
            let mut letters = after.chars();
            match letters.next() {
                Some('u') => path.push_str(&file_name(user)),
                Some('n') => path.push_str(&file_name(name)),
                Some('d') => path.push_str(&domain),
                _ => {
                    path.push('%');
                    letters = after.chars();
                }
            }
            rest = letters.as_str();
        }
        path.push_str(rest);
        path.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(text: &str) -> Option<(String, u16, bool)> {
        match text.parse() {
            Ok(MailLocation::Imap(url)) => Some((url.host, url.port, url.is_implicit)),
            Ok(MailLocation::Maildir(_) | MailLocation::Mbox(..)) | Err(_) => None,
        }
    }

    #[test]
    fn url_has_a_scheme_and_an_optional_port() {
        let found = |host: &str, port, is_implicit| Some((host.to_owned(), port, is_implicit));
        assert_eq!(url("imaps://mail.example.org"), found("mail.example.org", 993, true));
        assert_eq!(url("imap://mail.example.org:1143/"), found("mail.example.org", 1143, false));
        assert_eq!(url("imap://[::1]:1143"), found("::1", 1143, false));
        assert_eq!(url("imap://[::1]"), found("::1", 143, false));
        for text in ["mail.example.org", "pop3://x", "imaps://", "imaps://x:y", "imaps://a@b", "imap:x"] {
            assert_eq!(url(text), None, "{text}");
        }
        assert!(Url::of_pop3("pop3s://x").is_ok() && Url::of_sieve("sieve://x").is_ok());
    }

    #[test]
    fn managesieve_is_only_assumed_beside_a_standard_port() {
        let beside = |text: &str| Url::parse(text, &IMAP).and_then(|url| url.sieve_beside());
        assert_eq!(beside("imaps://old"), Url::of_sieve("sieve://old").ok());
        assert_eq!(beside("imaps://old:1993"), None);
    }

    #[test]
    fn user_names_cannot_leave_their_directory() {
        for user in ["./../../up@one.example", "..@..", "/etc/passwd@a/../..", "@example.org"] {
            for (template, depth) in [("/srv/%u", 3), ("/srv/%d/%n", 4)] {
                let path = Template(template.to_owned()).of(user);
                assert_eq!(path.iter().count(), depth, "{}", path.display());
                assert!(
                    path.starts_with("/srv") && path.iter().all(|part| part != ".."),
                    "{}",
                    path.display()
                );
            }
        }
    }

    #[test]
    fn accounts_that_would_share_a_directory_are_refused() {
        let accounts = crate::read_accounts("a@one.example\na@two.example").0;
        let check =
            |location: &str| location.parse::<MailLocation>().expect("a place").check_distinct(&accounts);
        let refused = check("mbox:/srv/%n").expect_err("shared").to_string();
        assert!(refused.contains("/srv/a: both a@one.example and a@two.example"), "{refused}");
        assert!(check("maildir:/srv/%d/%n").is_ok() && check("imaps://example.org").is_ok());
    }

    #[test]
    fn missing_path_does_not_show_a_name_that_may_hold_a_password() {
        let folder = tempfile::tempdir().expect("a directory");
        std::fs::create_dir(folder.path().join("u7")).expect("created");
        let list = "u7 l@x.org\nsecret l@x.org";
        for format in ["maildir", "mbox"] {
            let location = format!("{format}:{}/%u", folder.path().display());
            let location: MailLocation = location.parse().expect("a location");
            let accounts = crate::read_accounts(list).0;
            let errors = accounts.iter().filter_map(|account| location.check_path(account).err());
            let shown: Vec<_> = errors.map(|error| error.to_string()).collect();
            assert_eq!(shown, [format!("{}/%u", folder.path().display())]);
        }
    }

    #[test]
    fn templates_expand_user_names() {
        let check = |template: &str, expected: &str| {
            assert_eq!(Template(template.to_owned()).of("anna@example.org"), PathBuf::from(expected));
        };
        check("/var/vmail/%d/%n", "/var/vmail/example.org/anna");
        check("/srv/%u/50%/%%u%", "/srv/anna@example.org/50%/%anna@example.org%");
        let location = "mbox:/srv/%n/mail:INBOX=/var/mail/%n".parse();
        let expected = |path: &str| Template(path.to_owned());
        assert_eq!(
            location,
            Ok(MailLocation::Mbox(expected("/srv/%n/mail"), Some(expected("/var/mail/%n"))))
        );
        for text in
            ["maildir:/srv/%u", "mbox:/srv", "mbox:/srv:INBOX=/var/mail/%n", "imap://a:7", "imaps://a:993"]
        {
            assert_eq!(text.parse().map(|location: MailLocation| location.to_string()).as_deref(), Ok(text));
        }
    }
}

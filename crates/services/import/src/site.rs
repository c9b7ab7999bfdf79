//! Opens the accounts of a remote site as sources or targets.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use mailstore::import::tracked::SourceId;
use mailstore::name::MailboxName;
use sasl::Secret;
use tls::MailClient;

use crate::accounts::AccountEntry;
use crate::error::ImportError;
use crate::files::{FileTarget, Layout, NodeReserves};
use crate::identity::AccountIdentity;
use crate::imap::{ImapOptions, ImapSource, ImapTarget, Login, Uidls};
use crate::location::{MailLocation, Url};
use crate::maildir::MaildirSource;
use crate::manage_sieve::{self, SieveServer};
use crate::mbox::MboxSource;
use crate::pop3::PopServer;
use crate::report::{Finding, Part};
use crate::source::Source;
use crate::stable_names::StableNames;
use crate::state::State;
use crate::target::Target;
use crate::uidl::{Configured, UidlForm};
use crate::user_map::UserMap;

/// A remote server or file tree, with the settings shared by all its accounts.
#[derive(Clone, Debug)]
pub struct Site {
    /// The location of the mail.
    pub location: MailLocation,
    /// The TLS client that verifies certificates. `None` means plaintext.
    pub tls: Option<MailClient>,
    /// The login method.
    pub access: Access,
    /// How POP3 UIDLs are determined.
    pub uidls: SiteUidls,
    /// The ManageSieve server to fetch scripts from.
    pub scripts: Option<Url>,
    /// Maps the site's user names to local addresses.
    pub user_map: Arc<UserMap>,
}

/// The login method for a site's accounts.
#[derive(Clone, Debug)]
pub enum Access {
    /// Each user logs in with their own password.
    Users,
    /// Each user logs in with an access token instead of a password.
    Tokens,
    /// A master user. `%u` in the name stands for the user, as in `%u*master`; without it, the user is sent as the
    /// authorization identity (RFC 4616 §2).
    Master(String, Secret<String>),
    /// A master user on Sun and Oracle servers (PROXYAUTH).
    ProxyAuth(String, Secret<String>),
}

/// How the POP3 UIDLs of a site's messages are determined.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SiteUidls {
    /// UIDLs are not preserved.
    Discarded,
    /// Derived from the UIDs.
    Form(UidlForm),
    /// Derived from Gmail's message IDs.
    Gmail,
    /// Fetched from this POP3 server.
    Listed(Url),
}

impl MailLocation {
    /// Returns the source ID of a user's account at this location, derived from the server and user or from the
    /// resolved paths. An import below another mailbox is a separate source.
    #[must_use]
    pub fn source_id(&self, user: &str, into: Option<&MailboxName>) -> SourceId {
        let into = into.map_or("", MailboxName::as_str).as_bytes();
        match self {
            Self::Imap(url) => {
                let server = url.server(None);
                // Both standard ports lead to the same mail.
                let port = if server.port == 993 { 143 } else { server.port };
                let host = server.host.trim_end_matches('.').to_lowercase();
                SourceId::of(&[b"imap", host.as_bytes(), &port.to_be_bytes(), user.as_bytes(), into])
            }
            Self::Maildir(path) => {
                let path = resolved(&path.of(user));
                // A home directory and the Maildir in it are the same source.
                let home = match path.parent() {
                    Some(parent) if path.ends_with("Maildir") => parent,
                    Some(_) | None => &path,
                };
                SourceId::of(&[b"maildir", home.as_os_str().as_encoded_bytes(), into])
            }
            Self::Mbox(path, inbox) => {
                let inbox = inbox.as_ref().map(|path| resolved(&path.of(user))).unwrap_or_default();
                let paths = [resolved(&path.of(user)), inbox];
                let [path, inbox] = paths.each_ref().map(|path| path.as_os_str().as_encoded_bytes());
                SourceId::of(&[b"mbox", path, inbox, into])
            }
        }
    }
}

/// Returns the canonical form of a path, or its absolute form if it no longer exists.
fn resolved(path: &Path) -> PathBuf {
    let resolved = path.canonicalize().or_else(|_| std::path::absolute(path));
    resolved.as_deref().unwrap_or(path).components().collect()
}

impl Site {
    /// Looks for the ManageSieve server of an IMAP source, unless one is named. Returns a notice if scripts cannot be reached.
    pub async fn find_scripts(&mut self) -> Option<Finding> {
        let (MailLocation::Imap(imap), None) = (&self.location, &self.scripts) else {
            return None;
        };
        let obstacle = match (&self.access, imap.sieve_beside()) {
            (Access::Tokens | Access::ProxyAuth(..), _) => "this login method does not work over ManageSieve",
            (Access::Users | Access::Master(..), None) => {
                "the IMAP port is not a standard one, so name the ManageSieve server with --sieve"
            }
            (Access::Users | Access::Master(..), Some(url)) => {
                if manage_sieve::is_listening(&url.server(self.tls.as_ref())).await {
                    self.scripts = Some(url);
                    return None;
                }
                "no ManageSieve server answers on port 4190; name one with --sieve"
            }
        };
        Some(Finding::omitted("Sieve scripts", format!("not imported: {obstacle}")).about(Part::Scripts))
    }

    /// Returns a notice if the accounts' UIDLs are not preserved. Only Facteur's exports are known to record them all.
    #[must_use]
    pub fn missing_uidls(&self, accounts: &[AccountEntry]) -> Option<Finding> {
        let is_export = |account: &AccountEntry| {
            self.location.directory(&account.user).is_some_and(|root| FileTarget::layout_of(&root).is_some())
        };
        if self.uidls != SiteUidls::Discarded || accounts.iter().all(is_export) {
            return None;
        }
        let reason =
            "without --uidl, POP3 users will download their mail again; a later run cannot add the UIDLs";
        Some(Finding::omitted("POP3 UIDLs", reason))
    }

    /// Opens an account as a source, of which no message above the target's limit is held in memory.
    ///
    /// # Errors
    /// Fails if there are no usable credentials, or the files of a listed user do not exist.
    pub fn source(
        &self,
        account: &AccountEntry,
        state: State,
        message_bytes_max: Option<u64>,
    ) -> Result<Box<dyn Source>, ImportError> {
        let user = account.user.as_str();
        self.location.check_path(account)?;
        let source: Box<dyn Source> = match &self.location {
            MailLocation::Maildir(path) => Box::new(MaildirSource::new(path.of(user), state.clone())),
            MailLocation::Mbox(path, inbox) => {
                let inbox = inbox.as_ref().map(|path| path.of(user));
                Box::new(MboxSource::new(path.of(user), inbox, state.clone()))
            }
            MailLocation::Imap(url) => {
                let options = ImapOptions {
                    user: user.to_owned(),
                    user_map: Arc::clone(&self.user_map),
                    uidls: self.uidls(account)?,
                };
                let server = url.server(self.tls.as_ref());
                Box::new(ImapSource::new(server, self.login(account)?, options))
            }
        };
        let uidls = self.uidls(account)?;
        let source = Box::new(Configured { source, uidls, message_bytes_max });
        Ok(Box::new(StableNames { source, state }))
    }

    /// Opens an account as a target.
    ///
    /// # Errors
    /// Fails if there are no credentials.
    pub fn target(
        &self,
        account: &AccountEntry,
        identity: AccountIdentity,
        state: State,
        reserves: &NodeReserves,
    ) -> Result<Box<dyn Target>, ImportError> {
        let user = account.user.as_str();
        Ok(match &self.location {
            MailLocation::Maildir(path) => {
                Box::new(FileTarget::new(path.of(user), Layout::Maildir, identity).keeping(reserves))
            }
            MailLocation::Mbox(path, _) => {
                Box::new(FileTarget::new(path.of(user), Layout::Mbox, identity).keeping(reserves))
            }
            MailLocation::Imap(url) => {
                let server = url.server(self.tls.as_ref());
                Box::new(ImapTarget::new(server, self.login(account)?, state))
            }
        })
    }

    /// Returns the ManageSieve server and login for an account's scripts.
    ///
    /// # Errors
    /// Fails if there are no credentials.
    pub fn scripts(&self, account: &AccountEntry) -> Result<Option<SieveServer>, ImportError> {
        let Some(url) = &self.scripts else {
            return Ok(None);
        };
        let server = url.server(self.tls.as_ref());
        let login = self.login(account)?;
        Ok(Some(SieveServer { server, login }))
    }

    fn login(&self, account: &AccountEntry) -> Result<Login, ImportError> {
        let user = account.user.clone();
        let own = || account.password.clone().ok_or(ImportError::NoPassword);
        Ok(match &self.access {
            Access::Users => Login::Password { name: user, password: own()? },
            Access::Tokens => Login::Token { user, token: own()? },
            Access::Master(name, password) if name.contains("%u") => {
                Login::Password { name: name.replace("%u", &user), password: password.clone() }
            }
            Access::Master(name, password) => {
                Login::Master { user, master: name.clone(), password: password.clone() }
            }
            Access::ProxyAuth(name, password) => {
                Login::ProxyAuth { user, master: name.clone(), password: password.clone() }
            }
        })
    }

    fn uidls(&self, account: &AccountEntry) -> Result<Uidls, ImportError> {
        Ok(match &self.uidls {
            SiteUidls::Discarded => Uidls::Discarded,
            SiteUidls::Gmail => Uidls::Gmail,
            SiteUidls::Form(form) => Uidls::Form(*form),
            SiteUidls::Listed(url) => match self.login(account)? {
                Login::Password { name, password } => Uidls::Listed(Box::new(PopServer {
                    server: url.server(self.tls.as_ref()),
                    name,
                    password,
                })),
                Login::Master { .. } | Login::ProxyAuth { .. } | Login::Token { .. } => {
                    return Err(ImportError::NotOffered("this login method over POP3"));
                }
            },
        })
    }
}

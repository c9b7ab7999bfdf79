//! A finding, and the check that it belongs to.

use crate::fix::Fix;
use crate::wording::printable;

/// A subject of the diagnosis.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Check {
    /// Storage nodes and their groups.
    Nodes,
    /// The processes that clients and MTAs connect to.
    Proxies,
    /// The requests of users that were shed, timed out or waited long.
    Load,
    /// The spread of voters over zones.
    Zones,
    /// The standbys in the second site.
    Site,
    /// The expiry of certificates and API tokens.
    Certificates,
    /// Full and hung disks.
    Disks,
    /// Changed settings and files that would break the next start of a process.
    Restart,
    /// The backup destination, and the age of backups.
    Backups,
    /// The bucket of old mail, and the work on it.
    Offload,
    /// LDAP, SQL and passwd-files.
    UserSources,
    /// The server that outgoing mail is sent through.
    Smarthost,
    /// The issuers of OAuth tokens.
    TokenIssuer,
    /// The spam filter that moved messages train.
    Rspamd,
    /// The receiver of mail events.
    Webhook,
    /// The servers that accounts are being migrated from.
    Backends,
    /// The OpenTelemetry collector.
    Collector,
}

impl Check {
    /// All checks, in the order in which they are shown.
    pub const ALL: [Self; 17] = [
        Self::Nodes,
        Self::Proxies,
        Self::Load,
        Self::Zones,
        Self::Site,
        Self::Certificates,
        Self::Disks,
        Self::Restart,
        Self::Backups,
        Self::Offload,
        Self::UserSources,
        Self::Smarthost,
        Self::TokenIssuer,
        Self::Rspamd,
        Self::Webhook,
        Self::Backends,
        Self::Collector,
    ];

    /// Returns its name in JSON and between processes.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Nodes => "nodes",
            Self::Proxies => "proxies",
            Self::Load => "load",
            Self::Zones => "zones",
            Self::Site => "second_site",
            Self::Certificates => "certificates",
            Self::Disks => "disks",
            Self::Backups => "backups",
            Self::Offload => "offload",
            Self::UserSources => "user_sources",
            Self::Smarthost => "smarthost",
            Self::Restart => "restart",
            Self::TokenIssuer => "token_issuer",
            Self::Rspamd => "rspamd",
            Self::Webhook => "webhook",
            Self::Backends => "backends",
            Self::Collector => "collector",
        }
    }

    /// Returns its name for people.
    #[must_use]
    pub fn label(self) -> String {
        self.as_str().replace('_', " ")
    }
}

/// Something that an operator should act on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Problem {
    /// The check that found it.
    pub check: Check,
    /// What is wrong, in one line.
    pub text: String,
    /// The text for the status page, which needs no login: without account names and the replies of other servers.
    pub public_text: String,
    /// What to do.
    pub fix: Fix,
}

impl Problem {
    /// Returns a problem whose text anyone may see.
    #[must_use]
    pub fn new(check: Check, text: &str, fix: Fix) -> Self {
        let text = printable(text);
        Self { check, public_text: text.clone(), text, fix }
    }

    /// Replaces the text with one that only administrators may see.
    pub(crate) fn in_detail(mut self, text: &str) -> Self {
        self.text = printable(text);
        self
    }
}

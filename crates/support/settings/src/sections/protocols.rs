//! The mail protocols, the smarthost and rspamd.

use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;

use crate::choices::{OverQuota, SmarthostTls};
use crate::named::NamedValue;
use crate::section::section;
use crate::size::ByteSize;

section! {
    /// IMAP (RFC 3501).
    Imap = "imap" {
        /// Interval between keepalives during IDLE. Many routers drop a silent connection after two minutes.
        idle_keepalive: Duration = "2m" in "1s" to "2m";
        /// Inactivity timeout of IMAP and ManageSieve sessions; at least 30 minutes (RFC 3501 §5.4).
        inactivity_timeout: Duration = "30m" in "30m" to "7d";
        /// Capabilities not to advertise, such as "QRESYNC", as a workaround for buggy clients. Clients can still use
        /// them.
        hide_capabilities: Vec<String> = "";
        /// Whether to advertise SCRAM, which fails with an imported hash and with most identity sources. Some clients try
        /// nothing else, so unless this is set explicitly, SCRAM is not advertised once the site has either. Clients can
        /// still use it. Also applies to POP3 and `listen.sasl`. ManageSieve advertises SCRAM only if this is set explicitly.
        announce_scram: bool = "true";
        /// Webmail servers trusted to report the client's address in the ID field `x-originating-ip`, as with Dovecot.
        /// Limits and logs then use that address.
        client_address_from: Vec<IpNet> = "";
        /// Fields of the server's ID response (RFC 2971 §3.3), at most 30. An empty `version` is replaced by the
        /// running version; an empty list reveals nothing.
        id_fields: Vec<NamedValue> = "name=Facteur, version=";
        /// URI for contacting the administrator, such as "mailto:postmaster@example.org". Clients read it as
        /// `/shared/admin` (RFC 5464).
        admin_contact: String = "";
        /// Address of the account whose mailboxes all users see under "Public Folders", subject to its ACLs
        /// (`docs/operate/sharing.md`). Empty disables it.
        public_account: String = "";
        /// Prefix of the personal namespace in IMAP and Sieve, such as `INBOX.` after a migration from Courier or Cyrus, or
        /// `mail/` after one from UW IMAP. It is letters or digits, followed by the separator.
        /// Must match on all processes.
        personal_prefix: String = "";
        /// Hierarchy separator in IMAP and Sieve: `/` or `.`. Other settings and `facteur` commands always use `/` and no
        /// prefix. Must match on all processes.
        hierarchy_separator: String = "/";
        /// With the separator ".", shows a dot within a name as U+2024 instead of U+A4F8, for clients that know such names. NeoMutt cannot
        /// open such names. Clients may send U+2024 either way.
        dot_leader: bool = "false";
        /// Whether clients may compress the connection (RFC 4978).
        compress: bool = "true";
        /// Whether to allow UNAUTHENTICATE (RFC 8437), which lets a client reuse a connection for another user. Set
        /// `false` behind a proxy that authorizes only the first login and passes the rest through. Also applies to
        /// ManageSieve.
        unauthenticate: bool = "true";
        /// Whether local clients, such as a webmail server, may log in over loopback without TLS. All others must start
        /// TLS first (RFC 3501 §6.2.3). Also applies to POP3, ManageSieve and `listen.sasl`.
        plaintext_on_loopback: bool = "false";
        /// Time for which the flags of an idle session's mailbox stay cached in memory, unless `limits.view_messages_max` is
        /// reached first.
        idle_view_ttl: Duration = "1h" in "0" to "1d";
    }
}

section! {
    /// POP3 (RFC 1939), enabled by an address in `listen.pop3` or `listen.pop3s`.
    Pop3 = "pop3" {
        /// Inactivity timeout, after which a session is closed without deleting anything; at least 10 minutes
        /// (RFC 1939 §3).
        inactivity_timeout: Duration = "10m" in "10m" to "7d";
        /// Whether to support LAST (RFC 1460), for clients without UIDL. Some clients that have both, such as
        /// fetchmail, prefer LAST and then skip new mail once a later message has been read elsewhere.
        last: bool = "false";
        /// Whether a downloaded message is marked as read for IMAP clients. LAST depends on that mark.
        mark_read: bool = "true";
    }
}

section! {
    /// LMTP (RFC 2033).
    Lmtp = "lmtp" {
        /// Maximum number of recipients per message; further ones get 452 (RFC 5321 §4.5.3.1.10).
        recipients_max: u32 = "100" in "1" to "10000";
        /// Maximum size of an incoming message, advertised as SIZE (RFC 1870).
        message_bytes_max: ByteSize = "150MiB" in "64KiB" to "1023MiB";
        /// Timeout while waiting for a command (RFC 5321 §4.5.3.2.7).
        command_timeout: Duration = "5m" in "1s" to "1h";
        /// Timeout while waiting for more message data.
        data_timeout: Duration = "3m" in "1s" to "1h";
        /// Maximum time to receive one message.
        message_timeout: Duration = "30m" in "10s" to "1d";
        /// MTAs trusted to report the original client with XFORWARD or XCLIENT, as Postfix does with
        /// `lmtp_send_xforward_command = yes`. The log then shows that address and the MTA's queue id. `127.0.0.1` also
        /// matches connections on `listen.lmtp_socket`.
        client_address_from: Vec<IpNet> = "";
        /// Reply for a recipient who is over quota: "defer" is 452, "refuse" is 552.
        over_quota: OverQuota = "defer";
        /// Whether mail for `name+detail` is delivered to `name` (RFC 5233).
        subaddress: bool = "true";
        /// Whether mail for `name+detail` is kept in the mailbox `detail`, if that exists, instead of INBOX. Scripts see the
        /// detail either way. Storage nodes read this setting.
        file_by_detail: bool = "true";
        /// Characters that separate the user from the detail in a recipient address, such as "-" or "+-". Storage nodes need the
        /// same value for the Sieve tests `:user` and `:detail`.
        recipient_delimiter: String = "+";
    }
}

section! {
    /// Outgoing mail from Sieve scripts: redirects, auto-replies and notifications. Storage nodes relay it through one
    /// smarthost and need the same settings. `docs/install/mta.md` has a Postfix example.
    Submission = "submission" {
        /// Smarthost, as host:port. If empty, scripts send nothing, and a message that would only be redirected is
        /// kept.
        smarthost: Option<String> = "";
        /// TLS mode for the smarthost. Its certificate must match the name in `smarthost`.
        tls: SmarthostTls = "starttls";
        /// PEM file with the CA certificates trusted for the smarthost.
        ca_file: PathBuf = "/etc/ssl/certs/ca-certificates.crt";
        /// User name for SMTP AUTH at the smarthost, if it requires one.
        user: Option<String> = "";
        /// File with the SMTP AUTH password.
        password_file: Option<PathBuf> = "";
        /// Maximum number of messages that one storage node sends concurrently.
        connections_max: u32 = "4" in "1" to "100";
        /// Delay before the first retry. It doubles with each further attempt.
        retry_min: Duration = "5m" in "1s" to "1d";
        /// Maximum delay between retries.
        retry_max: Duration = "4h" in "1s" to "7d";
        /// Queue lifetime, after which undelivered mail is bounced to its sender (RFC 5321 §4.5.4.1). If the smarthost
        /// is unreachable, the account's owner gets the bounce, `retry_max` later.
        give_up_after: Duration = "5d" in "1m" to "30d";
        /// Domain for rewriting the envelope sender of redirected mail (SRS), so that it passes SPF. Mail for this
        /// domain must reach a server that reverses the rewriting, such as PostSRSd. Empty disables SRS.
        srs_domain: Option<String> = "";
        /// File with the SRS secret, shared with that server.
        srs_secret_file: Option<PathBuf> = "";
    }
}

section! {
    /// Spam training with rspamd: messages that users move into Junk are learned as spam, and those moved out as ham.
    /// Storage nodes submit them and need the same settings. `docs/install/mta.md` has an example.
    Rspamd = "rspamd" {
        /// URL of the rspamd controller, such as "http://127.0.0.1:11334". Empty disables training. Whole messages are
        /// sent, so use https:// over untrusted networks.
        url: Option<String> = "";
        /// File with the controller's password.
        password_file: Option<PathBuf> = "";
        /// PEM file with the CA certificates trusted for the controller.
        ca_file: PathBuf = "/etc/ssl/certs/ca-certificates.crt";
        /// Timeout of one training request.
        timeout: Duration = "10s" in "100ms" to "5m";
    }
}

//! Authentication, quotas and accounts.

use std::path::PathBuf;
use std::time::Duration;

use crate::auto::Auto;
use crate::choices::{CertificateName, TokenAlgorithm};
use crate::named::NamedValue;
use crate::section::section;
use crate::size::ByteSize;

section! {
    /// Password hashing, login throttling and master users.
    Auth = "auth" {
        /// Argon2id memory cost for new password hashes (RFC 9106 §4).
        argon2_memory: ByteSize = "19MiB" in "64KiB" to "4GiB";
        /// Argon2id time cost, in passes.
        argon2_passes: u32 = "2" in "1" to "100";
        /// Argon2id parallelism, in lanes.
        argon2_parallelism: u32 = "1" in "1" to "64";
        /// Iteration count of the SCRAM-SHA-256 verifier for new passwords (RFC 7677 §4).
        scram_iterations: u32 = "10000" in "4096" to "10000000";
        /// Maximum number of password hashes computed concurrently. "auto" is three quarters of the CPUs, as far as an
        /// eighth of `server.memory_budget_bytes` allows, and at least 2.
        hash_threads: Auto<u32> = "auto" in "1" to "256";
        /// Maximum number of logins queued for hashing. Further ones get a temporary error, as do those that wait for 5 seconds.
        hash_queue_max: u32 = "1000" in "1" to "1000000";
        /// Maximum size of a decoded SASL message. Access tokens can be large if the issuer includes groups or roles.
        /// Base64 adds a third on the wire, which `limits.preauth_command_bytes_max` must allow.
        sasl_bytes_max: ByteSize = "16KiB" in "1KiB" to "1MiB";
        /// Minimum response time of a failed login.
        failure_delay: Duration = "2s" in "0" to "1m";
        /// Maximum failed logins per user and minute, from all addresses; further attempts are rejected without
        /// checking the password. A network from which the user has logged in before is counted separately, so that an
        /// attacker elsewhere cannot lock them out. Repeats of the same wrong password count once.
        failures_per_user_and_minute_max: u32 = "10" in "1" to "100000";
        /// Maximum failed logins per client address and minute; further attempts are rejected without checking the
        /// password.
        failures_per_ip_and_minute_max: u32 = "60" in "1" to "1000000";
        /// Maximum failed logins per minute for an address in `limits.trusted_networks`, and at any address for users
        /// who have logged in from it before.
        /// In a trusted network, each name counts once a minute, and returning users without a failure are exempt.
        failures_per_trusted_ip_and_minute_max: u32 = "1000" in "1" to "1000000";
        /// Maximum failed logins per connection before it is closed.
        failures_per_connection_max: u32 = "3" in "1" to "100";
        /// Whether to cache successful logins, so that the password is not hashed again.
        login_cache: bool = "true";
        /// Lifetime of a login cache entry. A password change invalidates it immediately, also in an identity source.
        login_cache_ttl: Duration = "6h" in "1s" to "1d";
        /// Maximum number of entries in the login cache, at about 128 bytes each. "auto" is a share of
        /// `server.memory_budget_bytes`.
        login_cache_entries_max: Auto<u32> = "auto" in "1" to "10000000";
        /// Whether users may manage their own accounts and download their mail at `listen.api`.
        self_service: bool = "true";
        /// Master users: accounts that may log in to any other account with their own password, for webmail and
        /// migrations. They send the other account's name as the authorization identity (RFC 4616). Must match on all
        /// storage nodes.
        master_users: Vec<String> = "";
        /// Members of `auth.master_users` who may also change the quota of the accounts they log in to, with SETQUOTA
        /// (RFC 9208). Must match on all storage nodes.
        quota_master_users: Vec<String> = "";
        /// Separator for master logins from clients that cannot send an authorization identity. With `*`, the client
        /// logs in as `user*master` with the master's password. Account names then cannot contain it, so `@`, `.` and
        /// `-` are not allowed. Must match on all processes.
        master_separator: Option<String> = "";
        /// Accounts of submission servers, which fetch users' messages by URLAUTH URL for BURL (RFC 4468); see
        /// `docs/operate/logins.md`. Must match on all storage nodes.
        submission_users: Vec<String> = "";
        /// Field of a client certificate that names the account; see `tls.client_ca_file`.
        certificate_name: CertificateName = "email";
    }
}

section! {
    /// OAuth 2.0 logins with OAUTHBEARER (RFC 7628) and XOAUTH2. Storage nodes verify the tokens and proxies advertise
    /// the mechanisms, so this section must match on all processes. `docs/operate/logins.md` has complete examples.
    OAuth = "oauth" {
        /// Issuer URL, as in the tokens' `iss` claim. Empty disables OAuth logins.
        issuer: Option<String> = "";
        /// URL of the issuer's JSON Web Key Set (RFC 7517), its `jwks_uri`. Used to verify JWTs.
        keys_url: Option<String> = "";
        /// Further issuers of JWTs, each as `ISSUER=KEYS_URL`. The other options of this section apply to them too.
        other_issuers: Vec<NamedValue> = "";
        /// The domains for whose users an issuer's tokens are accepted, each as `DOMAIN=ISSUER`. Required for
        /// `other_issuers`. If `issuer` is not listed, its tokens are accepted for every user.
        issuer_domains: Vec<NamedValue> = "";
        /// URL of the token introspection endpoint (RFC 7662), for tokens that cannot be verified with keys.
        introspection_url: Option<String> = "";
        /// This server's client id at the issuer, if introspection requires one.
        client_id: Option<String> = "";
        /// File with the client secret. Read only by storage nodes, at startup.
        client_secret_file: Option<PathBuf> = "";
        /// Accepted values of the `aud` claim. Required with `keys_url`, because tokens for other services would
        /// otherwise be accepted.
        audiences: Vec<String> = "";
        /// Scope that tokens must have. It is sent to clients whose token is rejected.
        scope: Option<String> = "";
        /// Claim that holds the account's address. Choose one that users cannot change themselves.
        user_claim: String = "email";
        /// Accepted signature algorithms.
        algorithms: Vec<TokenAlgorithm> = "RS256, PS256, ES256";
        /// Tolerated clock skew relative to the issuer.
        clock_leeway: Duration = "30s" in "0" to "10m";
        /// PEM file with the CA certificates trusted for the issuer's URLs.
        ca_file: PathBuf = "/etc/ssl/certs/ca-certificates.crt";
        /// Timeout of a request to the issuer; the login then gets `NO [UNAVAILABLE]`.
        timeout: Duration = "5s" in "100ms" to "1m";
        /// Maximum size of a response from the issuer.
        response_bytes_max: ByteSize = "256KiB" in "1KiB" to "16MiB";
        /// Refresh interval of the issuer's keys. A token with an unknown key triggers an immediate refresh. The cached
        /// keys stay in use while the issuer is unreachable.
        keys_interval: Duration = "1h" in "1m" to "1d";
    }
}

section! {
    /// Default quota for accounts without their own (RFC 9208), and the handling of nearly full accounts.
    Quota = "quota" {
        /// Maximum total size of an account's messages; 0 for unlimited.
        storage_bytes: ByteSize = "0";
        /// Maximum number of messages per account; 0 for unlimited.
        messages: u64 = "0";
        /// Maximum number of mailboxes per account; 0 for only the compiled-in limit.
        mailboxes: u64 = "0";
        /// Maximum size by which the last delivered message may exceed an account's quota, default or individual.
        /// Without it, a large message is held back until space is freed while smaller ones are still delivered. Does
        /// not apply to APPEND.
        grace_bytes: ByteSize = "0";
        /// Maximum size by which COPY to Trash may exceed an account's quota, so that a full account can still delete mail.
        /// Expunging messages renews it, and it never more than doubles an account. 0 disables it.
        trash_allowance_bytes: ByteSize = "1GiB";
        /// Maximum number of messages by which COPY to Trash may exceed an account's message quota. 0 disables it.
        trash_allowance_messages: u64 = "10000";
        /// Upload budget of an account, as a multiple of its storage quota. Every upload counts, also if it is abandoned or
        /// expunged, and the budget refills as such content is collected (`docs/operate/limits.md`). With or without a quota, it
        /// is at most a quarter of the node's free disk space. 0 disables the budget.
        upload_factor: u32 = "4" in "0" to "1000";
        /// Minimum upload budget, so that an account with a small quota can save large drafts all day.
        upload_bytes_min: ByteSize = "20GiB";
        /// Quota usage thresholds, in percent, at which the user gets a warning message, such as [80, 95]. The warning
        /// is stored in INBOX even if the account is full. `[]` disables warnings. Must match on all storage nodes.
        warnings: Vec<u32> = "90";
        /// Subject of the quota warning; `{percent}` expands to the usage.
        warning_subject: String = "Your mailbox is {percent}% full";
        /// Body of the quota warning; `{percent}` expands to the usage.
        warning_text: String = "You are using {percent}% of your mail quota. When it is full, you cannot receive new mail. \
            To free space, delete messages that you no longer need and empty the trash.";
    }
}

section! {
    /// Mailboxes that users share with each other (`docs/operate/sharing.md`).
    Sharing = "sharing" {
        /// With whom users share mailboxes, unless their domain has its own policy: with nobody, within their domain, or
        /// anywhere. `auto` means `domain`, but `anywhere` in a cluster that was created before this setting existed. Grants beyond
        /// the border are kept and have no effect. Must match on all storage nodes.
        policy: crate::SharingScope = "auto";
    }
}

section! {
    /// Default mailboxes and retention periods of accounts.
    Account = "account" {
        /// Mailboxes that are created and subscribed for a new account, with their special-use attributes (RFC 6154).
        /// A mailbox that gets one of these names later gets the attribute too, unless another has it, and loses it with the name.
        /// Of several mailboxes with the same attribute, the first gets it.
        mailboxes: Vec<NamedValue> =
            r"Drafts=\Drafts, Sent=\Sent, Archive=\Archive, Junk=\Junk, Trash=\Trash";
        /// Retention period during which a removed account can be restored. It is purged about a day later.
        removal_retention: Duration = "30d" in "0" to "3650d";
        /// Time after which messages are auto-expunged from the `\Trash` mailbox, counted from their arrival there; 0
        /// disables it. The scan runs daily, so a message may stay a day longer. Must match on all storage nodes.
        trash_retention: Duration = "0" in "0" to "3650d";
        /// Like `trash_retention`, for the `\Junk` mailbox.
        junk_retention: Duration = "0" in "0" to "3650d";
    }
}

section! {
    /// Recovery of deleted mail: by administrators with `facteur undelete`, and by users if enabled here. See
    /// `docs/operate/undelete.md`. Must match on all storage nodes.
    Undelete = "undelete" {
        /// Retention period during which expunged messages and deleted mailboxes can be restored; 0 disables it. The
        /// default covers a two-week absence. Retained mail keeps using disk space, up to the size of its quota for
        /// each account. The purge runs daily, so mail may stay a day longer.
        retention: Duration = "14d" in "0" to "3650d";
        /// Mailbox that shows users their deleted messages so that they can copy or move them back, such as "Recover".
        /// Empty disables it. A user who already has a mailbox of that name keeps it and does not see this one.
        mailbox: Option<String> = "";
        /// Whether users may permanently remove messages from that mailbox by expunging them there.
        purge_by_users: bool = "false";
    }
}

section! {
    /// The history of each account: arrivals, changes, settings and logins. It is personal data; see `docs/operate/support.md`. Must
    /// match on all storage nodes.
    History = "history" {
        /// How long an item is kept. 0 switches the history off, and erases it within a day.
        retention: Duration = "14d" in "0" to "3650d";
    }
}

section! {
    /// The web console for the help desk, domain administrators and users (`docs/operate/console.md`).
    Console = "console" {
        /// Whether `listen.api` serves it at `/console`.
        enabled: bool = "false";
        /// The console's client ID at `oauth.issuer`, for logins with OpenID Connect. It needs `oauth.keys_url`, and must not be among
        /// `oauth.audiences`. Empty disables such logins.
        client_id: Option<String> = "";
        /// File with that client's secret, if the provider requires one. The server then redeems the authorization codes; otherwise the
        /// browser does. Read only by storage nodes, at startup.
        client_secret_file: Option<PathBuf> = "";
        /// Provider name that the console displays; `autoconfig.display_name` or "Facteur" if empty.
        name: Option<String> = "";
        /// Logo that the console displays, as a PNG, JPEG, WebP or SVG file of at most 256 KiB. Read at startup.
        logo_file: Option<PathBuf> = "";
        /// Target of the console's help link: an `https:`, `mailto:` or `tel:` URL.
        help_url: Option<String> = "";
    }
}

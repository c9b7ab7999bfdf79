//! External user sources.

use std::path::PathBuf;
use std::time::Duration;

use crate::choices::UserSource;
use crate::section::section;
use crate::size::ByteSize;

section! {
    /// User sources. Besides local accounts with their own passwords, users can come from an LDAP directory, an SQL
    /// database or a Dovecot passwd-file; `docs/operate/identity.md` has complete examples. Storage nodes query the sources and
    /// need the same settings; `identity.default_domain` applies to all processes.
    Identity = "identity" {
        /// User sources, in lookup order. The first source that knows a user is authoritative. `accounts` knows an
        /// account if it has its own password.
        sources: Vec<UserSource> = "accounts";
        /// Domain appended to login names that have none, such as `jdoe`. Accounts whose address has no domain then
        /// cannot log in.
        default_domain: Option<String> = "";
        /// User file in Dovecot's passwd-file format, for the `passwd-file` source. Reloaded when it changes.
        passwd_file: Option<PathBuf> = "";
        /// Password scheme of hashes that have no scheme prefix.
        default_scheme: String = "CRYPT";
        /// Timeout of a lookup in a source; the login then gets `NO [UNAVAILABLE]`.
        timeout: Duration = "5s" in "100ms" to "1m";
        /// Maximum number of pending lookups per source; further logins get `NO [UNAVAILABLE]`.
        pending_lookups_max: u32 = "256" in "1" to "100000";
        /// Time for which a cached lookup is used for mail delivery. Logins always query the source.
        mail_ttl: Duration = "1m" in "0" to "1h";
        /// Time for which a cached lookup stays valid, also for logins, while its source is unavailable. Password
        /// changes made meanwhile are not seen.
        outage_ttl: Duration = "1h" in "0" to "7d";
        /// Maximum number of cached lookups per source.
        cache_entries_max: u32 = "100000" in "1" to "10000000";
        /// Whether to auto-provision an account, with the token's address, at the first login with an `[oauth]` access
        /// token.
        accounts_by_token: bool = "false";
    }
}

section! {
    /// The `ldap` source of `[identity]`. Variables: `%u` is the login name or recipient address, `%n` its local part
    /// and `%d` its domain; `%s` is `imap`, `pop3`, `sieve`, `smtp` or `lmtp`; `%c` is `secured` on encrypted
    /// connections and empty otherwise; `%%` is a percent sign.
    Ldap = "ldap" {
        /// Server URLs, such as `ldaps://ldap.example.org`, `ldap://` or `ldapi://%2Frun%2Fslapd%2Fldapi`. If one is
        /// unreachable, the next is tried.
        urls: Vec<String> = "";
        /// Whether `ldap://` connections use StartTLS (RFC 4513) before any other operation.
        start_tls: bool = "true";
        /// PEM file with the CA certificates trusted for the LDAP servers, or with the servers' own certificates.
        ca_file: PathBuf = "/etc/ssl/certs/ca-certificates.crt";
        /// DN to bind as for searches; anonymous if empty.
        bind_dn: Option<String> = "";
        /// File with the bind password. Read only by storage nodes, at startup.
        password_file: Option<PathBuf> = "";
        /// Base DN of the subtree search for users.
        base: String = "";
        /// Search filter. It must find a user by login name and by any of their recipient addresses.
        filter: String = "(mail=%u)";
        /// Attribute that holds the account's address.
        address_attribute: String = "mail";
        /// Attribute that holds the password hash. If empty, passwords are verified by binding as the user.
        password_attribute: Option<String> = "";
        /// Attribute that holds the storage quota, with 0 for unlimited. `[quota]` applies to users without it.
        quota_attribute: Option<String> = "";
        /// Unit of the quota attribute.
        quota_unit: ByteSize = "1B" in "1B" to "1TiB";
        /// Attribute that holds the aliases, which an account follows.
        alias_attribute: Option<String> = "";
        /// Attributes that hold a user's stable ID; the first that an entry has is used. An account follows its ID when the
        /// address changes. Empty ties accounts to addresses only.
        id_attributes: Vec<String> = "entryUUID, objectGUID, nsUniqueId";
        /// Attribute that holds the networks from which a user may log in, as Dovecot's `allow_nets` does.
        networks_attribute: Option<String> = "allowNets";
        /// Maximum search connections per storage node. The same number again is used for password binds.
        connections_max: u32 = "8" in "1" to "1000";
    }
}

section! {
    /// The `sql` source of `[identity]`.
    Sql = "sql" {
        /// Database URL: `postgresql://facteur@db.example.org/mail`, `mysql://facteur@db.example.org/mail` or
        /// `sqlite:/etc/facteur/users.db`.
        url: Option<String> = "";
        /// File with the database password. Read only by storage nodes, at startup.
        password_file: Option<PathBuf> = "";
        /// Whether to use TLS and verify the server's certificate. Does not apply to files, Unix sockets or the local
        /// host.
        tls: bool = "true";
        /// PEM file with CA certificates trusted for the database, in addition to the system's.
        ca_file: Option<PathBuf> = "";
        /// Query that finds a user, with the same variables as `[ldap]`; see `docs/operate/identity.md`. Values are sent as
        /// bound parameters.
        query: String = "";
        /// Further servers of the same database, as `host` or `host:port`. They are tried in order if the one in `url` fails
        /// or is slow.
        fallback_hosts: Vec<String> = "";
        /// Maximum database connections per storage node.
        connections_max: u32 = "8" in "1" to "1000";
    }
}

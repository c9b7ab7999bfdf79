//! The settings that must match on all storage nodes, because any of them may lead an account's group.
//!
//! Paths, credentials, tuning and the addresses of external services may differ between machines and are left out, so no
//! value here is a secret.

use crate::settings::Settings;

/// The settings that decide whether a user exists.
pub const USER_LOOKUP_KEYS: [&str; 7] = [
    "identity.sources",
    "identity.default_domain",
    "ldap.base",
    "ldap.filter",
    "ldap.address_attribute",
    "sql.query",
    "passthrough.default_backends",
];

/// Prefixes of the other keys whose values must match.
const SHARED_PREFIXES: &[&str] = &[
    "account.",
    "auth.certificate_name",
    "auth.master_",
    "auth.quota_master_users",
    "auth.submission_users",
    "backup.keep_",
    "backup.pitr_window",
    "identity.accounts_by_token",
    "identity.default_scheme",
    "imap.dot_leader",
    "imap.hierarchy_separator",
    "imap.personal_prefix",
    "imap.public_account",
    "ldap.alias_attribute",
    "ldap.id_attributes",
    "ldap.networks_attribute",
    "ldap.password_attribute",
    "ldap.quota_",
    "limits.append_bytes_max",
    "lmtp.file_by_detail",
    "lmtp.message_bytes_max",
    "lmtp.recipient_delimiter",
    "oauth.algorithms",
    "oauth.audiences",
    "oauth.issuer",
    "oauth.other_issuers",
    "oauth.scope",
    "oauth.user_claim",
    "history.",
    "offload.after",
    "passthrough.servers",
    "quota.",
    "sharing.",
    "sieve.cpu_per_hour_max",
    "sieve.disabled_extensions",
    "sieve.notifications_max",
    "sieve.recipients_per_hour_max",
    "sieve.redirects_max",
    "sieve.spam_",
    "sieve.virus_header",
    "storage.attachment_search",
    "submission.srs_domain",
    "undelete.",
    "webhook.events",
    "webhook.include_headers",
    "webhook.url",
];

impl Settings {
    /// Returns the settings that must match on all storage nodes, each with a canonical value.
    pub fn shared(&self) -> Vec<(&'static str, String)> {
        let options = self.effective().iter().filter(|option| {
            USER_LOOKUP_KEYS.contains(&option.key)
                || SHARED_PREFIXES.iter().any(|prefix| option.key.starts_with(prefix))
        });
        let values = options.map(|option| match option.key {
            // Its default is sent as that of 0.6.0, which is in effect until the upgrade is finalized.
            "quota.warnings" if !self.is_set(option.key) => (option.key, "[]".to_owned()),
            key => (key, option.value.clone()),
        });
        let enabled = [
            ("submission.smarthost", self.submission.smarthost.is_some()),
            ("rspamd.url", self.rspamd.url.is_some()),
            ("quota.warnings = []", self.quota.warnings.is_empty()),
        ];
        values.chain(enabled.map(|(key, is_set)| (key, is_set.to_string()))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layers::Sources;

    fn shared(text: &str) -> Vec<(&'static str, String)> {
        let sources = Sources {
            file: Some(("facteur.toml".into(), text.to_owned())),
            environment: Vec::new(),
            overrides: Vec::new(),
        };
        Settings::from_sources(&sources).expect("valid").shared()
    }

    #[test]
    fn every_listed_key_exists() {
        let shared = shared("");
        for prefix in USER_LOOKUP_KEYS.iter().chain(SHARED_PREFIXES) {
            assert!(shared.iter().any(|(key, _)| key.starts_with(prefix)), "{prefix}");
        }
    }

    #[test]
    fn default_quota_warning_matches_the_previous_release_and_differs_from_none() {
        let none = shared("[quota]\nwarnings = []");
        let sent =
            |all: &[(&'static str, String)]| all.iter().find(|(key, _)| *key == "quota.warnings").cloned();
        assert_eq!(sent(&shared("")), sent(&none));
        assert_ne!(shared(""), none);
    }

    #[test]
    fn spelling_and_machine_specific_values_make_no_difference() {
        assert_eq!(shared("[undelete]\nretention = '336h'"), shared(""));
        assert_ne!(shared("[undelete]\nretention = '1d'"), shared(""));
        let smarthost = |host: &str| shared(&format!("[submission]\nsmarthost = '{host}:25'"));
        assert_eq!(smarthost("a.example.org"), smarthost("b.example.org"));
        assert_ne!(smarthost("a.example.org"), shared(""));
    }
}

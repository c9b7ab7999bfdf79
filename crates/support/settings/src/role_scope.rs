//! Finds the settings that have no effect in a process, because it has none of the roles that use them.

use std::collections::BTreeMap;

use crate::choices::Role;
use crate::problem::Origin;
use crate::settings::Settings;

const STORAGE: &[Role] = &[Role::Storage];
const PROXY: &[Role] = &[Role::Proxy];
const LMTP: &[Role] = &[Role::Lmtp];
const PROXY_OR_STORAGE: &[Role] = &[Role::Proxy, Role::Storage];

/// The roles that use the keys with each prefix. The first match counts, and any role may use a key without one.
const SCOPES: &[(&str, &[Role])] = &[
    ("account.", STORAGE),
    ("auth.failure_delay", PROXY_OR_STORAGE),
    ("auth.failures_per_connection_max", PROXY_OR_STORAGE),
    ("auth.master_separator", Role::ALL),
    ("auth.", STORAGE),
    ("autoconfig.http", PROXY),
    ("autoconfig.", PROXY_OR_STORAGE),
    ("backup.", STORAGE),
    ("cluster.leaderless_timeout", Role::ALL),
    ("cluster.nodes", Role::ALL),
    ("cluster.seeds", Role::ALL),
    ("cluster.voters", Role::ALL),
    ("cluster.", STORAGE),
    ("console.", STORAGE),
    ("encryption.account_", STORAGE),
    ("history.", STORAGE),
    ("identity.default_domain", Role::ALL),
    ("identity.sources", PROXY_OR_STORAGE),
    ("identity.", STORAGE),
    ("imap.announce_scram", PROXY_OR_STORAGE),
    ("imap.dot_leader", PROXY_OR_STORAGE),
    ("imap.hierarchy_separator", PROXY_OR_STORAGE),
    ("imap.personal_prefix", PROXY_OR_STORAGE),
    ("imap.plaintext_on_loopback", PROXY_OR_STORAGE),
    ("imap.public_account", PROXY_OR_STORAGE),
    ("imap.", PROXY),
    ("jmap.recipients_per_hour_max", STORAGE),
    ("jmap.url", PROXY_OR_STORAGE),
    ("jmap.", PROXY),
    ("ldap.", STORAGE),
    ("limits.api_requests_per_second_max", STORAGE),
    ("limits.command_cpu_max", STORAGE),
    ("limits.sessions_per_account_max", STORAGE),
    ("listen.admin", STORAGE),
    ("listen.api", STORAGE),
    ("listen.imap", PROXY),
    ("listen.lmtp_socket_group", &[Role::Proxy, Role::Lmtp]),
    ("listen.lmtp", LMTP),
    ("listen.lookup", LMTP),
    ("listen.managesieve", PROXY),
    ("listen.pop3", PROXY),
    ("listen.rpc", STORAGE),
    ("listen.sasl", PROXY),
    ("lmtp.file_by_detail", STORAGE),
    ("lmtp.message_bytes_max", Role::ALL),
    ("lmtp.recipient_delimiter", Role::ALL),
    ("lmtp.subaddress", Role::ALL),
    ("lmtp.", LMTP),
    ("oauth.issuer_domains", STORAGE),
    ("oauth.issuer", PROXY_OR_STORAGE),
    ("oauth.", STORAGE),
    ("offload.", STORAGE),
    ("passthrough.mail_", LMTP),
    ("pop3.", PROXY),
    ("quota.", STORAGE),
    ("rspamd.", STORAGE),
    ("sharing.", STORAGE),
    ("sieve.disabled_extensions", PROXY_OR_STORAGE),
    ("sieve.redirects_max", PROXY_OR_STORAGE),
    ("sieve.", STORAGE),
    ("sql.", STORAGE),
    ("storage.blob_retention", PROXY_OR_STORAGE),
    ("storage.groups", Role::ALL),
    ("storage.", STORAGE),
    ("submission.", STORAGE),
    ("undelete.", STORAGE),
    ("webhook.", STORAGE),
];

/// With `autoconfig.host`, a storage node's console tells users the ports of these listeners.
const ADVERTISED: &[&str] = &["listen.imap", "listen.managesieve", "listen.pop3", "jmap.https"];

/// Returns whether a process with these roles may use the option `key`.
pub fn has_effect(key: &str, roles: &[Role]) -> bool {
    users(key).iter().any(|role| roles.contains(role))
}

fn users(key: &str) -> &'static [Role] {
    SCOPES.iter().find(|(prefix, _)| key.starts_with(prefix)).map_or(Role::ALL, |(_, roles)| *roles)
}

impl Settings {
    /// Returns warnings for the options that are set, but that none of this process's roles uses.
    pub fn without_effect(&self) -> Vec<String> {
        let own = &self.server.roles;
        let advertises = own.contains(&Role::Storage) && self.autoconfig.host.is_some();
        let mut unused = BTreeMap::<&[Role], Vec<String>>::new();
        for option in self.effective().iter().filter(|option| option.origin != Origin::Default) {
            let is_advertised = advertises && ADVERTISED.iter().any(|prefix| option.key.starts_with(prefix));
            if !is_advertised && !has_effect(option.key, own) {
                unused.entry(users(option.key)).or_default().push(format!("`{}`", option.key));
            }
        }
        unused.into_iter().map(|(roles, keys)| warning(&keys, roles)).collect()
    }
}

fn warning(keys: &[String], roles: &[Role]) -> String {
    let roles: Vec<_> = roles.iter().map(|role| role.word()).collect();
    let (verb, pronoun) = if keys.len() == 1 { ("has", "it") } else { ("have", "them") };
    format!(
        "{} {verb} no effect in this process; set {pronoun} on those with the role {}",
        keys.join(", "),
        roles.join(" or ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layers::Sources;
    use crate::settings::options;

    fn warnings(roles: &str, text: &str) -> Vec<String> {
        let mut settings = Settings::from_sources(&Sources {
            file: Some(("facteur.toml".into(), text.to_owned())),
            ..Sources::default()
        })
        .expect("valid");
        settings.server.roles.retain(|role| roles.contains(role.word()));
        settings.without_effect()
    }

    #[test]
    fn every_prefix_is_the_first_match_of_some_key() {
        let keys: Vec<_> = options().iter().map(crate::OptionInfo::key).collect();
        let first_match = |key: &String| SCOPES.iter().position(|(prefix, _)| key.starts_with(prefix));
        for (index, (prefix, _)) in SCOPES.iter().enumerate() {
            assert!(keys.iter().any(|key| first_match(key) == Some(index)), "{prefix}");
        }
    }

    #[test]
    fn setting_of_another_role_is_named_with_that_role() {
        let text = "[submission]\nsmarthost = 'mail.example.org:25'\n[pop3]\nlast = true\n[sieve]\nredirects_max = 2";
        assert_eq!(
            warnings("proxy lmtp", text),
            ["`submission.smarthost` has no effect in this process; set it on those with the role storage"]
        );
        assert_eq!(
            warnings("storage", text),
            ["`pop3.last` has no effect in this process; set it on those with the role proxy"]
        );
        assert_eq!(warnings("proxy storage lmtp", text), [""; 0]);
        assert_eq!(warnings("lmtp", ""), [""; 0]);
    }

    #[test]
    fn storage_node_may_name_the_ports_that_its_console_shows() {
        let ports = "[listen]\nimaps = ['127.0.0.1:993']\n";
        assert_eq!(warnings("storage", ports).len(), 1);
        assert_eq!(warnings("storage", &format!("{ports}[autoconfig]\nhost = 'mail.example.org'")), [""; 0]);
    }
}

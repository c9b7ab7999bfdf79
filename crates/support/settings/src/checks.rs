//! Cross-field validation of settings that are individually valid.

use std::collections::BTreeSet;

use crate::choices::{Role, S3CredentialSource, UserSource};
use crate::destination::DestinationSettings;
use crate::problem::{Fault, Origin, Problem};
use crate::settings::Settings;

/// Returns the conflicts between settings.
pub fn check(settings: &Settings) -> Vec<Problem> {
    let mut found = Vec::new();
    check_limits(settings, &mut found);
    check_tls(settings, &mut found);
    check_roles(settings, &mut found);
    check_cluster(settings, &mut found);
    check_auth(settings, &mut found);
    check_oauth(settings, &mut found);
    check_identity(settings, &mut found);
    require(
        settings.quota.warnings.iter().all(|percent| (1..=100).contains(percent)),
        "quota.warnings must be percentages from 1 to 100",
        &mut found,
    );
    check_submission(settings, &mut found);
    let passthrough = &settings.passthrough;
    require(
        passthrough.master_user.is_some() == passthrough.master_password_file.is_some(),
        "passthrough.master_user and passthrough.master_password_file must be set together",
        &mut found,
    );
    for destination in settings.destinations() {
        check_s3_login(&destination, &mut found);
    }
    found.into_iter().map(|message| Problem::new(Origin::Combination, Fault::Conflict { message })).collect()
}

fn check_s3_login(destination: &DestinationSettings<'_>, found: &mut Vec<String>) {
    let section = destination.section;
    require(
        destination.s3_key_id.is_some() == destination.s3_secret_file.1.is_some(),
        &format!("{section}.s3_key_id and {section}.s3_secret_file must be set together"),
        found,
    );
    let uses_access_key = destination.s3_credentials == S3CredentialSource::AccessKey;
    require(
        uses_access_key || destination.s3_key_id.is_none(),
        &format!("{section}.s3_key_id requires {section}.s3_credentials = \"access-key\""),
        found,
    );
    require(
        !uses_access_key || destination.s3_credentials_endpoint.is_none(),
        &format!(
            "{section}.s3_credentials_endpoint requires {section}.s3_credentials other than \"access-key\""
        ),
        found,
    );
}

/// Adds the message unless the condition holds.
fn require(condition: bool, message: &str, found: &mut Vec<String>) {
    if !condition {
        found.push(message.to_owned());
    }
}

fn check_limits(settings: &Settings, found: &mut Vec<String>) {
    let limits = &settings.limits;
    let ordered = [
        (
            limits.preauth_literal_bytes_max <= limits.preauth_command_bytes_max,
            "limits.preauth_literal_bytes_max exceeds limits.preauth_command_bytes_max",
        ),
        (
            limits.line_bytes_max <= limits.command_bytes_max,
            "limits.line_bytes_max exceeds limits.command_bytes_max",
        ),
        (
            limits.append_bytes_max <= limits.spool_bytes_max,
            "limits.append_bytes_max exceeds limits.spool_bytes_max, so the largest message could never \
             be accepted",
        ),
        (
            // Delivery adds trace fields, which make the message slightly larger.
            settings.lmtp.message_bytes_max < limits.spool_bytes_max,
            "lmtp.message_bytes_max is not below limits.spool_bytes_max, so the largest message could \
             never be accepted",
        ),
        (
            // RFC 9738 §3.
            [limits.messages_per_command_max, limits.messages_per_copy_max]
                .iter()
                .all(|limit| *limit == 0 || *limit >= 1000),
            "limits.messages_per_command_max and limits.messages_per_copy_max must be 0 or at least 1000 (RFC 9738)",
        ),
        (
            limits.messages_per_command_max == 0 || limits.messages_per_copy_max == 0,
            "limits.messages_per_command_max also applies to COPY, so limits.messages_per_copy_max must \
             be 0",
        ),
    ];
    for (holds, message) in ordered {
        require(holds, message, found);
    }
}

fn check_tls(settings: &Settings, found: &mut Vec<String>) {
    let both = settings.tls.cert_file.is_some() == settings.tls.key_file.is_some();
    require(both, "tls.cert_file and tls.key_file must be set together", found);
}

fn check_roles(settings: &Settings, found: &mut Vec<String>) {
    let roles = &settings.server.roles;
    require(!roles.is_empty(), "server.roles is empty: the process would do nothing", found);
    let distinct: BTreeSet<Role> = roles.iter().copied().collect();
    require(distinct.len() == roles.len(), "server.roles lists a role twice", found);
    let listen = &settings.listen;
    let for_users = [
        &listen.imap,
        &listen.imaps,
        &listen.pop3,
        &listen.pop3s,
        &listen.managesieve,
        &settings.jmap.https,
        &settings.jmap.http,
    ];
    require(
        !roles.contains(&Role::Proxy) || for_users.iter().any(|addresses| !addresses.is_empty()),
        "the proxy role needs an address in listen.imap, imaps, pop3, pop3s or managesieve",
        found,
    );
    require(
        !roles.contains(&Role::Lmtp) || !listen.lmtp.is_empty() || listen.lmtp_socket.is_some(),
        "the lmtp role needs an address in listen.lmtp or a path in listen.lmtp_socket",
        found,
    );
}

fn check_cluster(settings: &Settings, found: &mut Vec<String>) {
    let cluster = &settings.cluster;
    let ids: BTreeSet<u64> = cluster.nodes.iter().map(|node| node.id).collect();
    require(ids.len() == cluster.nodes.len(), "cluster.nodes lists a node id twice", found);
    require(cluster.voters % 2 == 1, "cluster.voters must be odd", found);
    let is_name = |site: &String| {
        let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
        site.len() <= 63 && !site.starts_with('-') && site.bytes().all(is_allowed)
    };
    require(
        cluster.site.as_ref().is_none_or(is_name),
        "cluster.site must be at most 63 lower-case letters, digits and hyphens, and not begin with a hyphen",
        found,
    );
    let stores = settings.server.roles.is_empty() || settings.server.roles.contains(&Role::Storage);
    if cluster.nodes.is_empty() && cluster.seeds.is_empty() {
        require(stores, "a process without the storage role needs cluster.nodes or cluster.seeds", found);
        return;
    }
    if stores {
        require(
            (cluster.nodes.len() == 1 && ids.contains(&cluster.node_id)) || !settings.listen.rpc.is_empty(),
            "a storage node in a cluster needs an address in listen.rpc",
            found,
        );
    }
}

fn check_auth(settings: &Settings, found: &mut Vec<String>) {
    // RFC 9106 §3.1: memory is at least eight times the parallelism, in KiB.
    let least = u64::from(settings.auth.argon2_parallelism).saturating_mul(8 * 1024);
    require(
        settings.auth.argon2_memory.bytes() >= least,
        "auth.argon2_memory must be at least 8KiB times auth.argon2_parallelism (RFC 9106)",
        found,
    );
    let separator = settings.auth.master_separator.as_deref();
    // These occur in ordinary addresses, which would then be split in two.
    let is_mark = |c: char| c.is_ascii_punctuation() && !['@', '.', '-'].contains(&c);
    require(
        separator.is_none_or(|text| text.len() == 1 && text.chars().all(is_mark)),
        "auth.master_separator must be one punctuation character other than @, . and -",
        found,
    );
}

fn check_oauth(settings: &Settings, found: &mut Vec<String>) {
    let oauth = &settings.oauth;
    let has_url = oauth.keys_url.is_some() || oauth.introspection_url.is_some();
    require(
        oauth.issuer.is_some() == has_url,
        "oauth.issuer must be set together with oauth.keys_url or oauth.introspection_url, which verify \
         its tokens",
        found,
    );
    require(
        oauth.keys_url.is_none() || !oauth.audiences.is_empty(),
        "oauth.keys_url needs oauth.audiences; otherwise tokens for other services would be accepted \
         (RFC 8725)",
        found,
    );
    require(
        oauth.client_id.is_some() == oauth.client_secret_file.is_some(),
        "oauth.client_id and oauth.client_secret_file must be set together",
        found,
    );
    let others = &oauth.other_issuers;
    let domains = &oauth.issuer_domains;
    require(
        others.is_empty() || (oauth.issuer.is_some() && !oauth.audiences.is_empty()),
        "oauth.other_issuers needs oauth.issuer and oauth.audiences",
        found,
    );
    require(
        others.iter().all(|other| domains.iter().any(|domain| domain.value == other.name)),
        "oauth.issuer_domains must list a domain for each of oauth.other_issuers",
        found,
    );
    let is_issuer =
        |url: &String| oauth.issuer.as_ref() == Some(url) || others.iter().any(|other| other.name == *url);
    require(
        domains.iter().all(|domain| is_issuer(&domain.value)),
        "oauth.issuer_domains names an issuer that is neither oauth.issuer nor in oauth.other_issuers",
        found,
    );
}

fn check_identity(settings: &Settings, found: &mut Vec<String>) {
    let identity = &settings.identity;
    let ldap = &settings.ldap;
    let sql = &settings.sql;
    let sources = &identity.sources;
    let distinct: BTreeSet<UserSource> = sources.iter().copied().collect();
    require(
        !sources.is_empty() && distinct.len() == sources.len(),
        "identity.sources must list at least one source, and each source once",
        found,
    );
    let is_enabled = |source| sources.contains(&source);
    let needs = [
        (
            !is_enabled(UserSource::Ldap) || !(ldap.urls.is_empty() || ldap.base.is_empty()),
            "the ldap source needs ldap.urls and ldap.base",
        ),
        (
            ldap.bind_dn.is_some() == ldap.password_file.is_some(),
            "ldap.bind_dn and ldap.password_file must be set together",
        ),
        (
            !is_enabled(UserSource::Sql) || !(sql.url.is_none() || sql.query.is_empty()),
            "the sql source needs sql.url and sql.query",
        ),
        (
            !is_enabled(UserSource::PasswdFile) || identity.passwd_file.is_some(),
            "the passwd-file source needs identity.passwd_file",
        ),
        (
            !identity.accounts_by_token || settings.oauth.issuer.is_some(),
            "identity.accounts_by_token needs oauth.issuer",
        ),
    ];
    for (holds, message) in needs {
        require(holds, message, found);
    }
}

fn check_submission(settings: &Settings, found: &mut Vec<String>) {
    let submission = &settings.submission;
    require(
        submission.user.is_some() == submission.password_file.is_some(),
        "submission.user and submission.password_file must be set together",
        found,
    );
    require(
        submission.srs_domain.is_some() == submission.srs_secret_file.is_some(),
        "submission.srs_domain and submission.srs_secret_file must be set together",
        found,
    );
}

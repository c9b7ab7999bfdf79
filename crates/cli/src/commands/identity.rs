//! `facteur identity`: queries the user sources from this machine.

use host::exit::{Exit, Failure};
use host::output;
use sasl::{IdentityQuery, KnownUser, PasswordLocation, Verifiers};
use server::probes::user_sources::{self, Responses, failures, qualified};
use settings::Settings;

use crate::arguments::{IdentityCommand, SettingsArguments};
use crate::commands;

/// Looks up a user.
///
/// # Errors
///
/// Fails if no external source is configured or a source is unavailable.
pub fn run(arguments: &SettingsArguments, command: &IdentityCommand) -> Result<(), Failure> {
    let settings = commands::load(arguments, None)?;
    let IdentityCommand::Test { name, protocol, insecure } = command;
    let query = IdentityQuery {
        name: qualified(&settings, name)?,
        protocol,
        secure: !insecure && *protocol != "lmtp",
        bypasses_cache: true,
    };
    let responses = query_sources(&settings, &query)?;
    if responses.is_empty() {
        let line = "settings: `identity.sources` lists no external source; use `facteur account show` for local \
             accounts";
        return Err(Failure::new(Exit::Config, line));
    }
    let lines = responses.iter().filter_map(|(source, response)| {
        let known = response.as_ref().ok()?;
        Some(format!("{source}: {}\n", describe(known.as_ref())))
    });
    output::print(&lines.collect::<String>())?;
    failures(&responses).map_or(Ok(()), Err)
}

fn query_sources(settings: &Settings, query: &IdentityQuery) -> Result<Responses, Failure> {
    server::runtime(settings)?.block_on(user_sources::query_sources(settings, query))
}

/// Formats a source's record of a user.
fn describe(user: Option<&KnownUser>) -> String {
    let Some(user) = user else {
        return "user not found".to_owned();
    };
    if let Some(shared) = user.profile.as_ref().filter(|profile| !profile.members.is_empty()) {
        if shared.has_more_members {
            return "shared by more users than the source returns or a team address can have; mail is deferred".to_owned();
        }
        let members: Vec<_> = shared.members.iter().map(ToString::to_string).collect();
        return format!("team address of {}", members.join(", "));
    }
    let mut words = Vec::new();
    if let Some(profile) = &user.profile {
        words.push(format!("account {}", profile.address));
        words.push(match (profile.quota_bytes, &profile.invalid_quota) {
            (None, Some(text)) => format!("invalid quota {text:?} is ignored"),
            (None, None) => "default quota".to_owned(),
            (Some(0), _) => "no quota".to_owned(),
            (Some(bytes), _) => format!("quota {bytes} bytes"),
        });
        words.extend(profile.aliases.iter().map(|alias| format!("alias {alias}")));
        let restrictions = &profile.restrictions;
        words.extend(restrictions.locked_by.iter().map(|field| format!("logins forbidden by `{field}`")));
        words.extend(
            restrictions.bind_only_by.iter().map(|field| format!("logins only by bind because of `{field}`")),
        );
        words.extend(restrictions.rules.networks.iter().map(|network| format!("logins from {network}")));
        words.extend(restrictions.ignored.iter().map(|field| format!("unknown field {field:?} is ignored")));
    }
    let password = match &user.password_at {
        PasswordLocation::Source => "password verified by the source",
        PasswordLocation::Local(Verifiers { password: None, scram: None }) => "no password",
        PasswordLocation::Local(_) => "password verified against its hash",
    };
    words.push(password.to_owned());
    words.join(", ")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use testkit::settings_of;

    use super::*;
    use crate::commands::config::connect::probe_all;

    #[test]
    fn each_source_reports_its_record() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("users");
        fs::write(&file, "ann:::::::userdb_quota_rule=*:bytes=7\nbob:::::::quota_rule=lots\n")
            .expect("written");
        let file = file.display().to_string();
        let settings = settings_of(&[
            ("identity.sources", "passwd-file"),
            ("identity.passwd_file", &file),
            ("identity.default_domain", "example.org"),
        ]);
        let describe_user = |name: &str| {
            let query = IdentityQuery::for_mail(qualified(&settings, name).expect("a name"));
            let responses = query_sources(&settings, &query).expect("sources");
            assert!(failures(&responses).is_none());
            describe(responses[0].1.as_ref().expect("a response").as_ref())
        };
        assert_eq!(describe_user("Ann"), "account ann@example.org, quota 7 bytes, no password");
        assert!(describe_user("bob").contains("invalid quota \"lots\" is ignored"));
        assert_eq!(describe_user("ann@example.com"), "user not found");
        assert_eq!(probe_all(&settings).expect("reached"), ["passwd-file: reachable"]);
        fs::remove_file(&file).expect("removed");
        let failure = probe_all(&settings).expect_err("away");
        assert!(failure.lines()[0].starts_with("passwd-file: "), "{failure:?}");
    }
}

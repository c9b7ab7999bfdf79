//! Tests of loading valid and invalid files, variables and arguments.

use std::time::Duration;

use settings::{ByteSize, Override, ProblemKind, Role, Settings, Sources, sample};

fn file(text: &str) -> Sources {
    Sources { file: Some(("facteur.toml".into(), text.to_owned())), ..Sources::default() }
}

fn environment(variables: &[(&str, &str)]) -> Sources {
    let owned = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Sources { environment: owned.collect(), ..Sources::default() }
}

/// Asserts the error messages for a file.
fn check(text: &str, expected: &[&str]) {
    let problems = Settings::from_sources(&file(text)).err().unwrap_or_default();
    let shown: Vec<String> = problems.iter().map(ToString::to_string).collect();
    assert_eq!(shown, expected);
}

#[test]
fn empty_sources_give_the_defaults() {
    let settings = Settings::from_sources(&Sources::default()).expect("the defaults are valid");
    assert_eq!(settings, Settings::default());
    assert_eq!(settings.server.roles, [Role::Proxy, Role::Storage, Role::Lmtp]);
    assert_eq!(settings.limits.append_bytes_max, ByteSize::new(150 << 20));
    assert_eq!(settings.imap.idle_keepalive, Duration::from_secs(120));
    assert!(settings.listen.imap.iter().any(std::net::SocketAddr::is_ipv6));
    assert!(settings.listen.imap.iter().any(std::net::SocketAddr::is_ipv4));
}

#[test]
fn sample_file_matches_the_defaults() {
    let settings = Settings::from_sources(&file(&sample())).expect("the sample is valid");
    assert_eq!(settings.storage, Settings::default().storage);
    let uncommented: Vec<&str> = sample()
        .leak()
        .lines()
        .map(|line| {
            line.strip_prefix('#')
                .filter(|rest| rest.starts_with(|c: char| c.is_ascii_lowercase()))
                .unwrap_or(line)
        })
        .collect();
    let settings = Settings::from_sources(&file(&uncommented.join("\n"))).expect("every default is valid");
    let defaults = Settings::default();
    for (set, default) in settings.effective().iter().zip(defaults.effective()) {
        assert_eq!((set.key, &set.value), (default.key, &default.value));
        assert!(set.origin.to_string().starts_with("facteur.toml:"), "{set}");
    }
}

#[test]
fn later_sources_take_precedence() {
    let mut sources = file("[server]\ndata_dir = \"a\"\nhost_name = \"one\"\n[log]\nlevel = \"warn\"\n");
    sources.environment =
        environment(&[("FACTEUR_SERVER__DATA_DIR", "b"), ("FACTEUR_LOG__LEVEL", "debug")]).environment;
    sources.overrides = vec![Override::new("server.data_dir", "c", "--data-dir")];
    let settings = Settings::from_sources(&sources).expect("valid");
    assert_eq!(settings.server.data_dir.to_str(), Some("c"));
    let shown: Vec<String> = settings.effective().iter().map(ToString::to_string).collect();
    for line in [
        "server.data_dir = \"c\"  # argument --data-dir",
        "server.host_name = \"one\"  # facteur.toml:3:1",
        "log.level = \"debug\"  # environment variable FACTEUR_LOG__LEVEL",
        "log.format = \"text\"  # default",
    ] {
        assert!(shown.iter().any(|shown| shown == line), "{line} is not in {shown:#?}");
    }
}

#[test]
fn environment_sets_any_type() {
    let settings = Settings::from_sources(&environment(&[
        ("FACTEUR_DATA_DIR", "d"),
        ("FACTEUR_LISTEN__IMAP", "[::1]:1143, 127.0.0.1:1143"),
        ("FACTEUR_AUTH__LOGIN_CACHE", "false"),
        ("FACTEUR_TELEMETRY__TRACE_RATIO", "0.5"),
        ("FACTEUR_CLUSTER__NODES", "1=a:1,2=b:2"),
        ("FACTEUR_LISTEN__RPC", "127.0.0.1:0"),
        ("FACTEUR_TOOLS", "belongs to somebody else"),
        ("PATH", "x"),
    ]))
    .expect("valid");
    assert_eq!(settings.server.data_dir.to_str(), Some("d"));
    assert_eq!(settings.listen.imap.len(), 2);
    assert!(!settings.auth.login_cache);
    assert_eq!(settings.cluster.nodes[1].address, "b:2");
}

#[test]
fn all_problems_are_reported_with_positions() {
    check(
        "[limits]\nappend_byte_max = \"1MiB\"\nline_bytes_max = 3\n\n[imap]\n  idle_keepalive = \"1h\"\n[lmpt]\nsize = 1\n",
        &[
            "facteur.toml:2:1: unknown setting `limits.append_byte_max`; did you mean `limits.append_bytes_max`?",
            "facteur.toml:8:1: unknown setting `lmpt.size`; did you mean `lmtp`?",
            "facteur.toml:3:1: `limits.line_bytes_max`: `3` is not a size; expected a whole number with \
             B, KiB, MiB, GiB or TiB",
            "facteur.toml:6:3: `imap.idle_keepalive`: \"1h\" is outside the range 1s to 2m",
        ],
    );
}

#[test]
fn removed_names_are_rejected_in_every_source() {
    for key in ["backup.place", "tls.authority_dir", "ldap.authority_file", "forwarding.servers"] {
        let variable = format!("FACTEUR_{}", key.replace('.', "__").to_uppercase());
        let argument = Sources { overrides: vec![Override::new(key, "x", "--set")], ..Sources::default() };
        for sources in [file(&format!("{key} = \"x\"")), environment(&[(&variable, "x")]), argument] {
            let problems = Settings::from_sources(&sources).expect_err(key);
            assert!(problems[0].to_string().contains(&format!("unknown setting `{key}`")), "{problems:?}");
        }
    }
    check("[forwarding]\n", &["facteur.toml:1:2: unknown setting `forwarding`"]);
}

#[test]
fn repeated_argument_overrides_the_earlier_one() {
    let overrides = ["2", "3"].map(|value| Override::new("storage.kv_shards", value, "--set")).to_vec();
    let settings = Settings::from_sources(&Sources { overrides, ..Sources::default() }).expect("valid");
    assert_eq!(settings.storage.kv_shards, 3);
}

#[test]
fn unknown_keys_are_rejected_in_every_source() {
    check("[sever]\n", &["facteur.toml:1:2: unknown setting `sever`; did you mean `server`?"]);
    check("level = \"info\"", &["facteur.toml:1:1: unknown setting `level`"]);
    check(
        "[imap]\nappend_bytes_max = \"1MiB\"",
        &[
            "facteur.toml:2:1: unknown setting `imap.append_bytes_max`; did you mean `limits.append_bytes_max`?",
        ],
    );
    let problems =
        Settings::from_sources(&environment(&[("FACTEUR_LOG__LEVELS", "info")])).expect_err("unknown");
    assert_eq!(
        problems[0].to_string(),
        "environment variable FACTEUR_LOG__LEVELS: unknown setting `log.levels`; did you mean `log.level`?"
    );
}

#[test]
fn overridden_invalid_value_is_still_reported() {
    let mut sources = file("[log]\nlevel = \"loud\"\n");
    sources.overrides = vec![Override::new("log.level", "debug", "--log-level")];
    let problems = Settings::from_sources(&sources).expect_err("the file is wrong");
    assert!(problems[0].to_string().contains("`loud` is not one of \"error\", \"warn\""), "{problems:?}");
}

#[test]
fn syntax_error_suppresses_other_problems() {
    let problems = Settings::from_sources(&file("[server]\ndata_dir = \n[what]\n")).expect_err("broken");
    assert!(
        problems.iter().all(|problem| problem.to_string().starts_with("facteur.toml:2:")),
        "{problems:?}"
    );
    assert!(problems.iter().all(|problem| problem.kind() == ProblemKind::Input && !problem.is_retryable()));
}

#[test]
fn conflicting_values_are_rejected() {
    for (text, message) in [
        ("[limits]\npreauth_literal_bytes_max = \"32KiB\"", "limits.preauth_literal_bytes_max exceeds"),
        ("[tls]\ncert_file = \"a.pem\"", "tls.cert_file and tls.key_file"),
        ("[server]\nroles = []", "server.roles is empty"),
        ("[server]\nroles = [\"proxy\", \"proxy\", \"storage\"]", "lists a role twice"),
        ("[listen]\nimap = []\nimaps = []", "the proxy role needs an address"),
        ("[listen]\nlmtp = []", "the lmtp role needs an address"),
        ("[cluster]\nnodes = [\"2=a:1\"]", "an address in listen.rpc"),
        ("[cluster]\nnodes = [\"1=a:1\", \"2=a:1\"]", "an address in listen.rpc"),
        ("[server]\nroles = [\"proxy\"]", "needs cluster.nodes or cluster.seeds"),
        ("[auth]\nargon2_memory = \"64KiB\"\nargon2_parallelism = 64", "RFC 9106"),
        ("[auth]\nmaster_separator = \".\"", "auth.master_separator must"),
        ("[auth]\nmaster_separator = \"-\"", "auth.master_separator must"),
        ("[quota]\nwarnings = [80, 101]", "quota.warnings"),
        ("[identity]\nsources = [\"accounts\", \"accounts\"]", "each source once"),
        ("[identity]\nsources = [\"ldap\"]", "needs ldap.urls"),
        ("[identity]\nsources = [\"sql\"]", "needs sql.url"),
        ("[identity]\nsources = [\"passwd-file\"]", "needs identity.passwd_file"),
        ("[identity]\naccounts_by_token = true", "needs oauth.issuer"),
        ("[ldap]\nbind_dn = \"cn=mail\"", "ldap.password_file"),
    ] {
        let problems = Settings::from_sources(&file(text)).expect_err(text);
        assert_eq!(problems.len(), 1, "{text}: {problems:?}");
        assert!(problems[0].to_string().contains(message), "{text}: {problems:?}");
    }
}

#[test]
fn unreadable_file_is_an_environment_problem() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let missing = folder.path().join("none.toml");
    let problems = Settings::load(Some(&missing), Vec::new()).expect_err("missing");
    assert!(problems.iter().any(|problem| problem.kind() == ProblemKind::Environment), "{problems:?}");
}

#[test]
fn non_utf8_file_is_reported() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = folder.path().join("facteur.toml");
    let wide: Vec<u8> = "\u{feff}[server]\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(&path, wide).expect("writable");
    let problems = Settings::load(Some(&path), Vec::new()).expect_err("not UTF-8");
    assert!(problems[0].to_string().ends_with("it is not UTF-8; save it in that encoding"), "{problems:?}");
}

#[test]
fn file_is_loaded_from_disk() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = folder.path().join("facteur.toml");
    std::fs::write(&path, "[limits]\npreauth_bad_commands_max = 3\n").expect("writable");
    let settings = Settings::load(Some(&path), Vec::new()).expect("valid");
    assert_eq!(settings.limits.preauth_bad_commands_max, 3);
}

#[test]
fn derived_option_is_auto_or_within_its_range() {
    let views = |value: &str| {
        let settings = Settings::from_sources(&file(&format!("[limits]\nview_messages_max = {value}")));
        settings
            .map(|settings| settings.limits.view_messages_max.0)
            .map_err(|problems| problems[0].to_string())
    };
    assert_eq!(views("'auto'"), Ok(None));
    assert_eq!(views("20000"), Ok(Some(20_000)));
    for (value, message) in
        [("5", "outside the range 10000 to"), ("'automatic'", "whole number; or \"auto\"")]
    {
        let problem = views(value).expect_err(value);
        assert!(problem.contains(message), "{problem}");
    }
}

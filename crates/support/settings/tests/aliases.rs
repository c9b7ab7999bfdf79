//! Released names of renamed settings keep working in every layer.

use std::collections::BTreeSet;

use settings::{Effective, OptionInfo, Override, Settings, Sources, options, reference};

/// Every released key that has been renamed, with its primary key. Never remove a row.
const RELEASED: &[(&str, &str)] = &[
    ("backup.keep_moments", "backup.pitr_window"),
    ("backup.place", "backup.destination"),
    ("backup.s3_authority_file", "backup.s3_ca_file"),
    ("forwarding.authority_file", "passthrough.ca_file"),
    ("forwarding.default_homes", "passthrough.default_backends"),
    ("forwarding.imap_port", "passthrough.imap_port"),
    ("forwarding.mail_host", "passthrough.mail_host"),
    ("forwarding.mail_port", "passthrough.mail_port"),
    ("forwarding.mail_protocol", "passthrough.mail_protocol"),
    ("forwarding.mail_tls", "passthrough.mail_tls"),
    ("forwarding.managesieve_port", "passthrough.managesieve_port"),
    ("forwarding.master_password_file", "passthrough.master_password_file"),
    ("forwarding.master_separator", "passthrough.master_separator"),
    ("forwarding.master_user", "passthrough.master_user"),
    ("forwarding.pop3_port", "passthrough.pop3_port"),
    ("forwarding.servers", "passthrough.servers"),
    ("forwarding.starttls", "passthrough.starttls"),
    ("identity.answers_max", "identity.cache_entries_max"),
    ("identity.waiting_max", "identity.pending_lookups_max"),
    ("ldap.authority_file", "ldap.ca_file"),
    ("oauth.answer_bytes_max", "oauth.response_bytes_max"),
    ("oauth.authority_file", "oauth.ca_file"),
    ("rspamd.authority_file", "rspamd.ca_file"),
    ("sieve.memory_max", "sieve.tracking_period_max"),
    ("sql.authority_file", "sql.ca_file"),
    ("storage.enclosed_bytes_max", "storage.inline_blob_bytes_max"),
    ("storage.shelves", "storage.kv_shards"),
    ("storage.text_index", "storage.full_text_index"),
    ("submission.authority_file", "submission.ca_file"),
    ("tls.authority_dir", "tls.ca_dir"),
    ("tls.client_authority_file", "tls.client_ca_file"),
];

#[derive(Clone, Copy, Debug)]
enum Layer {
    File,
    Environment,
    CommandLine,
}

/// In ascending precedence.
const LAYERS: [Layer; 3] = [Layer::File, Layer::Environment, Layer::CommandLine];

/// Loads assignments of the form (layer, key, TOML value). Errors are returned as displayed.
fn load(assignments: &[(Layer, &str, &str)]) -> Result<Settings, Vec<String>> {
    let mut sources = Sources::default();
    let mut lines = Vec::new();
    for (layer, key, value) in assignments {
        let bare = value.replace(['"', '[', ']'], "");
        match layer {
            Layer::File => lines.push(format!("{key} = {value}")),
            Layer::Environment => {
                let variable = format!("FACTEUR_{}", key.replace('.', "__").to_uppercase());
                sources.environment.push((variable, bare));
            }
            Layer::CommandLine => sources.overrides.push(Override::new(*key, bare, "--set")),
        }
    }
    sources.file = Some(("facteur.toml".into(), lines.join("\n")));
    Settings::from_sources(&sources).map_err(|problems| problems.iter().map(ToString::to_string).collect())
}

fn effective<'a>(settings: &'a Settings, key: &str) -> &'a Effective {
    let mut all = settings.effective().iter();
    all.find(|option| option.key == key).expect("a known key")
}

/// Returns every declared alias with its option.
fn aliases() -> Vec<(String, OptionInfo)> {
    let mut aliases = Vec::new();
    for option in options() {
        for (section, name) in option.spellings().into_iter().skip(1) {
            aliases.push((format!("{section}.{name}"), option.clone()));
        }
    }
    aliases
}

#[test]
fn declared_aliases_match_the_released_names() {
    let defaults = Settings::default();
    let all = defaults.effective().iter();
    let declared: BTreeSet<(String, &str)> = all
        .map(|option| (option.released_key(), option.key))
        .filter(|(released, primary)| released != primary)
        .collect();
    let expected = RELEASED.iter().map(|(old, new)| ((*old).to_owned(), *new));
    assert_eq!(declared, expected.collect());
    let accepted: BTreeSet<String> = aliases().into_iter().map(|(alias, _)| alias).collect();
    assert!(RELEASED.iter().all(|(old, _)| accepted.contains(*old)));
}

#[test]
fn every_alias_sets_its_option_in_every_layer() {
    for (alias, option) in aliases() {
        for layer in LAYERS {
            let settings = load(&[(layer, &alias, &option.default)]).expect(&alias);
            assert_eq!(settings.written_key(&option.key()), alias, "{layer:?}");
        }
    }
    for layer in LAYERS {
        let settings = load(&[(layer, "storage.shelves", "3")]).expect("valid");
        assert_eq!(settings.storage.kv_shards, 3, "{layer:?}");
    }
}

#[test]
fn precedence_is_the_same_under_either_name() {
    for (alias, option) in aliases() {
        let (key, value) = (option.key(), option.default.as_str());
        for (low, high) in [(0, 1), (0, 2), (1, 2)] {
            for (loser, winner) in [(&alias, &key), (&key, &alias)] {
                let winning = (LAYERS[high], winner.as_str(), value);
                let alone = load(&[winning]).expect("valid");
                let both = load(&[(LAYERS[low], loser, value), winning]).expect("valid");
                assert_eq!(effective(&both, &key), effective(&alone, &key));
            }
        }
    }
}

#[test]
fn both_names_in_one_layer_are_rejected() {
    for (alias, option) in aliases() {
        let key = option.key();
        for layer in LAYERS {
            let both = [(layer, alias.as_str(), option.default.as_str()), (layer, &key, &option.default)];
            let errors = load(&both).expect_err(&alias);
            assert_eq!(errors.len(), 1, "{errors:?}");
            assert!(errors[0].contains(&alias) && errors[0].contains(&key), "{errors:?}");
        }
    }
    let both = [(Layer::CommandLine, "backup.place", "/a"), (Layer::CommandLine, "backup.destination", "/b")];
    assert_eq!(
        load(&both).expect_err("ambiguous"),
        [
            "argument --set: `backup.destination` and `backup.place` (argument --set) are the same setting; set only one"
        ]
    );
}

#[test]
fn repeated_argument_overrides_the_earlier_one() {
    let twice = ["2", "3"].map(|value| (Layer::CommandLine, "storage.shelves", value));
    assert_eq!(load(&twice).expect("valid").storage.kv_shards, 3);
}

#[test]
fn both_section_names_may_appear_in_one_file() {
    for text in
        ["[forwarding]\n[passthrough]\n", "[forwarding]\nimap_port = 1\n[passthrough]\npop3_port = 2\n"]
    {
        let sources = Sources { file: Some(("facteur.toml".into(), text.to_owned())), ..Sources::default() };
        Settings::from_sources(&sources).expect(text);
    }
}

#[test]
fn errors_name_the_key_as_written() {
    for (key, value, expected) in [
        ("storage.shelves", "65", "`storage.shelves`: 65 "),
        ("storage.kv_shards", "65", "`storage.kv_shards`: 65 "),
        ("storage.text_index", "7", "`storage.text_index`: "),
        ("forwarding.master_user", "\"chief\"", "forwarding.master_user and "),
        ("forwarding.server", "1", "`forwarding.server`; did you mean `passthrough.servers`?"),
    ] {
        for layer in LAYERS {
            let errors = load(&[(layer, key, value)]).expect_err(key);
            assert!(errors[0].contains(expected), "{errors:?}");
        }
    }
}

#[test]
fn reference_lists_each_alias_once() {
    let text = reference();
    assert_eq!(text.matches("`[forwarding]`").count(), 1);
    for (released, primary) in RELEASED {
        let only_section_renamed = released.replace("forwarding.", "passthrough.") == *primary;
        let count = text.matches(&format!("`{released}`")).count();
        assert_eq!(count, usize::from(!only_section_renamed), "{released}");
    }
}

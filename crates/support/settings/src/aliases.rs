//! Released names of renamed settings. Each remains a silent alias in the file, the environment and `--set`.

/// Renamed sections, as (released name, primary name).
pub const SECTIONS: &[(&str, &str)] = &[("forwarding", "passthrough")];

/// Renamed options, as (primary section, released name, primary name).
pub const OPTIONS: &[(&str, &str, &str)] = &[
    ("tls", "client_authority_file", "client_ca_file"),
    ("tls", "authority_dir", "ca_dir"),
    ("oauth", "authority_file", "ca_file"),
    ("oauth", "answer_bytes_max", "response_bytes_max"),
    ("identity", "waiting_max", "pending_lookups_max"),
    ("identity", "answers_max", "cache_entries_max"),
    ("ldap", "authority_file", "ca_file"),
    ("sql", "authority_file", "ca_file"),
    ("storage", "shelves", "kv_shards"),
    ("storage", "text_index", "full_text_index"),
    ("storage", "enclosed_bytes_max", "inline_blob_bytes_max"),
    ("sieve", "memory_max", "tracking_period_max"),
    ("submission", "authority_file", "ca_file"),
    ("rspamd", "authority_file", "ca_file"),
    ("backup", "place", "destination"),
    ("backup", "keep_moments", "pitr_window"),
    ("backup", "s3_authority_file", "s3_ca_file"),
    ("passthrough", "default_homes", "default_backends"),
    ("passthrough", "authority_file", "ca_file"),
];

/// Resolves the aliases in a key. Any other key, known or not, is returned unchanged.
pub fn primary_key(key: &str) -> String {
    let Some((section, name)) = key.split_once('.') else {
        return key.to_owned();
    };
    let renamed = SECTIONS.iter().find(|(released, _)| *released == section);
    let section = renamed.map_or(section, |(_, primary)| *primary);
    let renamed = OPTIONS.iter().find(|(within, released, _)| (*within, *released) == (section, name));
    let name = renamed.map_or(name, |(_, _, primary)| *primary);
    format!("{section}.{name}")
}

/// Returns the released section and option name for the primary ones.
pub fn released<'a>(section: &'a str, name: &'a str) -> (&'a str, &'a str) {
    let renamed_section = SECTIONS.iter().find(|(_, primary)| *primary == section);
    let renamed_option = OPTIONS.iter().find(|(within, _, primary)| (*within, *primary) == (section, name));
    (
        renamed_section.map_or(section, |(released, _)| *released),
        renamed_option.map_or(name, |(_, released, _)| *released),
    )
}

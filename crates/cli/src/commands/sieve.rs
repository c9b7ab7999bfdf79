//! `facteur sieve test` and `check`: compile and run scripts offline.

mod report;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use host::exit::{Exit, Failure, OrExit};
use host::output;
use mail_message::entity::fields_named;
use mailstore::limits::SCRIPT_BYTES_MAX;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;
use server::Machine;
use server::{compose, options};
use settings::Settings;
use sieve::{Envelope, Location, RunOptions, Script};
use storage_node::{
    KnownMailbox, NamedScript, ScriptEnvironment, SharedMailboxes, SieveOptions, Site, TrackingLookup,
    format_diagnostics,
};

use crate::arguments::{SettingsArguments, SieveTestArguments};
use crate::commands;
use report::TestReport;

/// Validates a script.
///
/// # Errors
///
/// Returns the script's compile errors.
pub fn check(arguments: &SettingsArguments, script: &Path) -> Result<(), Failure> {
    compiled(&commands::load(arguments, None)?, script)?;
    output::print("script is valid\n")
}

/// Runs a script against a message and prints the result.
///
/// # Errors
///
/// Returns the script's compile or runtime errors.
pub fn test(arguments: &SettingsArguments, test: &SieveTestArguments) -> Result<(), Failure> {
    let report = dry_run(&commands::load(arguments, None)?, test)?;
    output::print(&report.text(test.output))?;
    match report.fault() {
        Some(fault) => Err(Failure::new(Exit::Data, fault)),
        None => Ok(()),
    }
}

fn read(file: &Path, bytes_max: u64) -> Result<Vec<u8>, Failure> {
    host::bounded_file::read(file, bytes_max).or_exit(Exit::Data, file.display())
}

/// Compiles a script under the limits for user scripts.
fn compiled(settings: &Settings, file: &Path) -> Result<Arc<Script>, Failure> {
    let script = Script::compile(&read(file, SCRIPT_BYTES_MAX)?, &options::sieve::language(settings));
    let script =
        script.map_err(|errors| Failure::of_lines(Exit::Data, format_diagnostics(file, &errors).collect()));
    script.map(Arc::new)
}

/// Runs a script against a message as a delivery would.
fn dry_run(settings: &Settings, test: &SieveTestArguments) -> Result<TestReport, Failure> {
    let own = NamedScript {
        name: test.script.display().to_string(),
        script: compiled(settings, &test.script)?,
        is_own: true,
    };
    let site = options::sieve::site_scripts(settings);
    for error in site.reload() {
        output::print_error(&error);
    }
    let site = site.current();
    let message = Bytes::from(read(&test.message, options::storage::message_bytes_max(settings))?);
    let options = options::sieve::filter(settings, &compose::host_name(settings));
    let run = RunOptions { trace: true, ..options.run.clone() };
    let mut context = context(test, message, options, Arc::clone(&site));
    let domain = mailstore::address::domain_of(&context.envelope.to).unwrap_or_default();
    let scripts = if test.alone { vec![own] } else { site.chain(domain, Some(own)) };
    context.included = included(settings, &test.script, &scripts)?;
    let outcome = context.run(&scripts, &run).or_exit(Exit::TemporaryFailure, "scripts")?;
    Ok(TestReport { scripts, outcome })
}

fn context(
    test: &SieveTestArguments,
    message: Bytes,
    options: SieveOptions,
    site: Arc<Site>,
) -> ScriptEnvironment {
    let given_or = |given: &Option<String>, fields: &[&str]| {
        let found = || fields.iter().find_map(|name| first_address(&message, name));
        given.clone().or_else(found).unwrap_or_default()
    };
    let envelope = Envelope {
        from: given_or(&test.from, &["return-path", "from"]),
        to: given_or(&test.to, &["to"]),
        ..Envelope::default()
    };
    let mailboxes = std::iter::once(MailboxName::inbox()).chain(test.mailbox.iter().cloned());
    let mailboxes = mailboxes.map(|name| KnownMailbox { name, id: None, special_use: SpecialUse::NONE });
    ScriptEnvironment {
        authors: Default::default(),
        site_scripts: Vec::new(),
        forwarding: Default::default(),
        addresses: vec![envelope.to.clone()],
        resolved_user: None,
        envelope,
        now: i64::try_from(Machine::timestamp().seconds()).unwrap_or(i64::MAX),
        time_zone: options.time_zone,
        host_name: options.host_name,
        mailboxes: mailboxes.collect(),
        annotations: Vec::new(),
        tracking: TrackingLookup::default(),
        included: BTreeMap::new(),
        site,
        scanner_headers: options.scanner_headers,
        message,
        trigger: None,
        delimiters: options.delimiters,
        name_style: options.name_style,
        shared: SharedMailboxes::default(),
    }
}

/// Returns the first address in the header fields of this name; `<>` yields an empty string.
fn first_address(message: &[u8], name: &str) -> Option<String> {
    fields_named(message, name).find_map(|field| {
        let address = field.addresses().into_iter().next()?;
        Some(if address.local.is_empty() {
            String::new()
        } else {
            format!("{}@{}", address.local, address.domain)
        })
    })
}

/// Returns the transitively included personal scripts that exist in the directory of the user's script.
fn included(
    settings: &Settings,
    own: &Path,
    scripts: &[NamedScript],
) -> Result<BTreeMap<String, Arc<Script>>, Failure> {
    let mut included = BTreeMap::new();
    let mut open: Vec<Arc<Script>> = scripts.iter().map(|named| Arc::clone(&named.script)).collect();
    while let Some(script) = open.pop() {
        for (location, name) in script.includes() {
            let file = own.with_file_name(format!("{name}.sieve"));
            let is_new = *location == Location::Personal && !included.contains_key(name);
            if is_new && file.exists() {
                let script = compiled(settings, &file)?;
                included.insert(name.clone(), Arc::clone(&script));
                open.push(script);
            }
        }
    }
    Ok(included)
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;
    use std::fs;

    use clap::Parser;
    use testkit::settings_of;

    use super::*;
    use crate::arguments::{Arguments, Command, Format, SieveCommand};

    const MESSAGE: &str = "Return-Path: <ada@example.net>\r\nFrom: Ada <ada@example.net>\r\n\
        To: User <user@example.org>\r\nSubject: cats\r\n\r\nmeow\r\n";

    /// Writes `files`, runs `sieve test` with `arguments`, and returns the text and JSON output.
    fn try_script(files: &[(&str, &str)], arguments: &str) -> (String, serde_json::Value) {
        let directory = tempfile::tempdir().expect("a directory");
        let path = |name: &str| directory.path().join(name);
        for (name, text) in files.iter().chain(&[("message", MESSAGE)]) {
            fs::create_dir_all(path(name).parent().expect("a folder")).expect("made");
            fs::write(path(name), text).expect("written");
        }
        let (script, message) = (path("own.sieve"), path("message"));
        let words = ["facteur", "sieve", "test"].map(OsString::from).into_iter();
        let words = words
            .chain([script.into_os_string(), message.into_os_string()])
            .chain(arguments.split_whitespace().map(OsString::from));
        let parsed = Arguments::try_parse_from(words).expect("valid arguments");
        let Command::Sieve(SieveCommand::Test(test)) = parsed.command else {
            panic!("no test");
        };
        let site = path("site").display().to_string();
        let report = dry_run(&settings_of(&[("sieve.scripts_dir", &site)]), &test).expect("a valid script");
        let json = serde_json::from_str(&report.text(Format::Json)).expect("JSON");
        let beside = format!("{}/", directory.path().display());
        (report.text(Format::Table).replace(&beside, ""), json)
    }

    #[test]
    fn reports_actions_and_trace() {
        let script = "require [\"fileinto\", \"imap4flags\"];\n\
            if header :contains \"subject\" \"cat\" { fileinto :flags \"\\\\Seen\" \"Cats\"; }";
        let (text, json) = try_script(&[("own.sieve", script)], "");
        let expected = "store in \"Cats\" with \\Seen\n\nwhy:\n\
            own.sieve:2: header :contains \"subject\" \"cat\": true (cats)\n";
        assert!(text.starts_with(expected), "{text}");
        assert_eq!(json["actions"][0]["mailbox"], "Cats");
        assert_eq!(json["trace"][0]["result"], true);
        assert_eq!(json["error"], serde_json::Value::Null);
    }

    #[test]
    fn site_wide_and_included_scripts_run() {
        let files = [
            ("own.sieve", "require \"include\"; include \"more\";"),
            ("more.sieve", "require \"mailbox\"; if mailboxexists \"Cats\" { discard; }"),
            ("site/domains/example.org/before/a.sieve", "redirect \"eve@example.net\"; keep;"),
        ];
        let first = |arguments: &str| {
            let (text, _) = try_script(&files, arguments);
            text.split_once("\n\n").map(|(actions, _)| actions.to_owned())
        };
        assert_eq!(first("--alone").as_deref(), Some("keep in INBOX"));
        assert_eq!(first("--alone --mailbox Cats").as_deref(), Some("drop"));
        assert_eq!(first("").as_deref(), Some("redirect to eve@example.net\nkeep in INBOX"));
        assert_eq!(first("--to user@example.com").as_deref(), Some("keep in INBOX"));
    }

    #[test]
    fn errors_have_line_and_column() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("a.sieve");
        fs::write(&file, "keep;\nkept;\n").expect("written");
        let failure = compiled(&Settings::default(), &file).expect_err("refused");
        assert!(failure.lines()[0].contains("a.sieve:2:1: "), "{failure:?}");
    }
}

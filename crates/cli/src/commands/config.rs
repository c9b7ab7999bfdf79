//! `facteur config`.

pub(super) mod connect;
mod files;

use host::exit::{Exit, Failure, OrExit};
use host::output;
use host::service_user::ServiceUser;
use server::options::memory::MemoryBudget;
use server::options::otlp::Otlp;
use settings::{Effective, Settings};

use crate::arguments::{ConfigCommand, Format, SettingsArguments};
use crate::commands;
use files::FileCheck;

/// Validates, shows or documents settings.
pub fn run(arguments: &SettingsArguments, command: &ConfigCommand) -> Result<(), Failure> {
    let text = match command {
        ConfigCommand::Sample => settings::sample(),
        ConfigCommand::Reference => settings::reference(),
        ConfigCommand::Check { connect } => {
            let settings = commands::load(arguments, None)?;
            let findings = check(arguments, &settings, *connect)?;
            let warnings = MemoryBudget::of(&settings)
                .warnings()
                .into_iter()
                .chain(Otlp::of(&settings).warnings)
                .chain(settings.without_effect())
                .chain(settings::ignored_variables());
            let warnings = warnings.map(|warning| format!("warning: {warning}"));
            let lines = std::iter::once("settings are valid".to_owned()).chain(warnings).chain(findings);
            lines.map(|line| line + "\n").collect()
        }
        ConfigCommand::Show { output } => {
            let settings = commands::load(arguments, None)?;
            render(&settings, *output)
        }
    };
    output::print(&text)
}

/// Validates the components' options, and the files with the service user's permissions. Returns the certificate expiry
/// dates and, with `connect`, the external services that work.
pub(super) fn check(
    arguments: &SettingsArguments,
    settings: &Settings,
    connect: bool,
) -> Result<Vec<String>, Failure> {
    let named = &settings.server.data_dir;
    let data = std::path::absolute(named).or_exit(Exit::Config, named.display())?;
    let settings_file = arguments.config.as_deref();
    let service = ServiceUser::find(&data, settings_file);
    // A service has its own working directory.
    let is_known = named.is_absolute() || service.is_none() || data.exists();
    let file_check = FileCheck {
        settings,
        settings_file,
        data: is_known.then_some(data),
        is_service: service.is_some(),
        user: service.as_ref().map_or_else(|| "this user".to_owned(), ServiceUser::description),
    };
    let all = || (file_check.problems(), file_check.expiries());
    let (files, expiries) = match &service {
        Some(service) => service.run_as(all)?,
        None => all(),
    };
    with_options(settings, files)?;
    if !connect {
        return Ok(expiries);
    }
    let services = match &service {
        Some(service) => service.run_as(|| connect::probe_all(settings))?,
        None => connect::probe_all(settings),
    };
    Ok([expiries, services?].concat())
}

/// Checks the options and the files with the permissions of this process.
pub(super) fn check_as_server(arguments: &SettingsArguments, settings: &Settings) -> Result<(), Failure> {
    let file_check = FileCheck {
        settings,
        settings_file: arguments.config.as_deref(),
        data: std::path::absolute(&settings.server.data_dir).ok(),
        is_service: false,
        user: "the server's user".to_owned(),
    };
    with_options(settings, file_check.problems())
}

/// Fails if the components' options have problems, or the files have these.
fn with_options(settings: &Settings, of_files: Vec<String>) -> Result<(), Failure> {
    let parts = server::options::check(settings).err();
    let problems: Vec<String> = parts.iter().flat_map(Failure::lines).cloned().chain(of_files).collect();
    if problems.is_empty() { Ok(()) } else { Err(Failure::of_lines(Exit::Config, problems)) }
}

fn render(settings: &Settings, format: Format) -> String {
    let options = settings.effective();
    match format {
        Format::Table => options.iter().map(|option| format!("{option}\n")).collect(),
        Format::Json => {
            let options: Vec<_> = options.iter().map(as_json).collect();
            format!("{:#}\n", serde_json::Value::Array(options))
        }
    }
}

/// The value stays in TOML, where durations and sizes keep their units.
fn as_json(option: &Effective) -> serde_json::Value {
    serde_json::json!({
        "key": option.key,
        "primary_key": option.key,
        "value": option.shown_value(),
        "origin": option.origin.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use settings::{Override, Sources};

    use super::*;

    fn settings() -> Settings {
        let sources =
            Sources { overrides: vec![Override::new("log.level", "debug", "--set")], ..Sources::default() };
        Settings::from_sources(&sources).expect("valid")
    }

    #[test]
    fn every_option_is_shown_with_its_origin() {
        let text = render(&settings(), Format::Table);
        assert!(text.contains("log.level = \"debug\"  # argument --set\n"), "{text}");
        assert!(text.contains("storage.groups = 16  # default\n"), "{text}");
    }

    #[test]
    fn json_includes_origin() {
        let text = render(&settings(), Format::Json);
        let options: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        let level = options.as_array().expect("a list").iter().find(|option| option["key"] == "log.level");
        assert_eq!(level.expect("the option")["origin"], "argument --set");
    }

    #[test]
    fn json_has_the_name_under_both_keys() {
        let text = render(&settings(), Format::Json);
        assert!(text.contains(r#""key": "backup.destination""#), "{text}");
        assert!(text.contains(r#""primary_key": "backup.destination""#), "{text}");
    }
}

//! The `facteur sieve` subcommands that manage users' scripts.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use mailstore::ports::{AccountSelector, Administration};
use mailstore::script::{Script, ScriptName};
use serde_json::json;

use super::running_scripts::RunningScripts;
use super::{named, read};
use crate::arguments::CommonArguments;
use crate::arguments::addresses::AccountArgument;
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::arguments::size::human;
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::list_all;
use crate::output::table::{Align, Column};
use crate::output::views::ScriptView;
use crate::output::{Format, confirm, json};

/// The `sieve` subcommands for users' scripts. The binary adds subcommands of its own, so each of these carries the
/// common options itself.
#[derive(Clone, Debug, Subcommand)]
pub enum ScriptCommand {
    /// List a user's scripts and the last failure of each
    List(OwnerArguments),
    /// Print a user's script
    Get(ScriptArguments),
    /// Validate a script and store it for a user
    Put(PutScriptArguments),
    /// Make a script the user's only active script, which runs on incoming mail
    Activate(ScriptArguments),
    /// Deactivate a user's active script
    Deactivate(OwnerArguments),
    /// Delete an inactive script of a user
    Delete(DeleteScriptArguments),
}

/// Selects the account that owns the scripts.
#[derive(Clone, Debug, Args)]
pub struct OwnerArguments {
    #[command(flatten)]
    pub(crate) account: AccountArgument,
    #[command(flatten)]
    pub(crate) common: CommonArguments,
}

/// Selects one script.
#[derive(Clone, Debug, Args)]
pub struct ScriptArguments {
    #[command(flatten)]
    pub(crate) owner: OwnerArguments,
    /// Script name
    #[arg(value_parser = parse_script_name)]
    pub(crate) name: ScriptName,
}

/// Arguments of `sieve put`.
#[derive(Clone, Debug, Args)]
pub struct PutScriptArguments {
    #[command(flatten)]
    pub(crate) script: ScriptArguments,
    /// Sieve script file; - reads standard input
    pub(crate) file: PathBuf,
    #[command(flatten)]
    pub(crate) consent: ConsentArguments,
}

/// Arguments of `sieve delete`.
#[derive(Clone, Debug, Args)]
pub struct DeleteScriptArguments {
    #[command(flatten)]
    pub(crate) script: ScriptArguments,
    #[command(flatten)]
    pub(crate) consent: ConsentArguments,
}

impl ScriptCommand {
    /// Returns the arguments that select the account.
    fn owner(&self) -> &OwnerArguments {
        match self {
            Self::List(owner) | Self::Deactivate(owner) => owner,
            Self::Get(script) | Self::Activate(script) => &script.owner,
            Self::Put(new) => &new.script.owner,
            Self::Delete(old) => &old.script.owner,
        }
    }

    pub(crate) fn account(&self) -> &AccountSelector {
        &self.owner().account.account
    }

    pub(crate) fn common(&self) -> &CommonArguments {
        &self.owner().common
    }
}

const COLUMNS: [Column; 4] =
    [("NAME", Align::Left), ("ACTIVE", Align::Left), ("SIZE", Align::Right), ("LAST FAILURE", Align::Left)];

pub(crate) async fn run(
    command: &ScriptCommand,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let account = command.account();
    let owner = named(account);
    match command {
        ScriptCommand::List(_) => {
            let scripts = service.script_list(account).await?;
            let running = RunningScripts::of(account, service).await;
            let views = ScriptView::each(&scripts)
                .map(|view| ScriptView { imapsieve: running.is_of_imapsieve(&view.name), ..view });
            list_all(views, COLUMNS, row, format, console)
        }
        ScriptCommand::Get(script) => {
            let content = service.script_get(account, &script.name).await?;
            show(&script.name, &content, format, console)
        }
        ScriptCommand::Put(new) => put(account, new, format, service, console).await,
        ScriptCommand::Activate(ScriptArguments { name, .. }) => {
            service.script_activate(account, Some(name.clone())).await?;
            confirm(format, console, &format!("Activated {name} for {owner}."))
        }
        ScriptCommand::Deactivate(_) => {
            service.script_activate(account, None).await?;
            let others = RunningScripts::of(account, service).await.note_on_filtering();
            confirm(format, console, &format!("No script of {owner} filters incoming mail.{others}"))
        }
        ScriptCommand::Delete(old) => {
            let name = &old.script.name;
            let loss = format!("The script {name} of {owner} will be deleted.");
            old.consent.obtain(console.prompt, &loss, Answer::Given(name.as_str()))?;
            service.script_delete(account, name.clone()).await?;
            confirm(format, console, &format!("Deleted {name} of {owner}."))
        }
    }
}

fn row(script: ScriptView) -> [String; 4] {
    let failure = script.last_failure.map(|failure| {
        let time = failure.time;
        let line = failure.line;
        // Earlier versions recorded control characters from the message.
        let cause = failure.cause.replace(char::is_control, "");
        format!("{time}, line {line}: {cause}")
    });
    [
        script.name,
        if script.active {
            "yes"
        } else if script.imapsieve == Some(true) {
            "imapsieve"
        } else {
            "no"
        }
        .to_owned(),
        human(script.size_bytes.into()),
        failure.unwrap_or_else(|| "-".to_owned()),
    ]
}

/// Prints a script. Stored scripts are not revalidated, so the content may not be UTF-8.
fn show(
    name: &ScriptName,
    content: &[u8],
    format: Format,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    match format {
        Format::Table => console.output.write_all(content)?,
        Format::Json => {
            let content = String::from_utf8_lossy(content);
            let value = json!({ "name": name.as_str(), "content": content });
            json::write_value(console.output, &value)?;
        }
    }
    Ok(())
}

async fn put(
    account: &AccountSelector,
    new: &PutScriptArguments,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let name = &new.script.name;
    let owner = named(account);
    let script = Script {
        name: name.clone(),
        content: read(&new.file, mailstore::limits::SCRIPT_BYTES_MAX, console)?.into(),
    };
    let known = service.script_list(account).await?;
    if known.sizes.contains_key(name) {
        let loss = format!("The script {name} of {owner} will be replaced.");
        new.consent.obtain(console.prompt, &loss, Answer::Given(name.as_str()))?;
    }
    let diagnostics = service.script_put(account, script).await?;
    if !diagnostics.is_empty() {
        for diagnostic in diagnostics {
            let file = new.file.display();
            let line = diagnostic.line;
            let column = diagnostic.column;
            writeln!(console.errors, "{file}:{line}:{column}: {}", diagnostic.message)?;
        }
        return Err(CliError::ScriptRefused);
    }
    let sentence = if known.active.as_ref() == Some(name) {
        format!("Stored {name} for {owner}.")
    } else {
        format!("Stored {name} for {owner}. It is not active.")
    };
    confirm(format, console, &sentence)
}

fn parse_script_name(text: &str) -> Result<ScriptName, &'static str> {
    ScriptName::parse(text).ok_or("invalid script name")
}

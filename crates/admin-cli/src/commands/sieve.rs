//! The `facteur sieve` subcommands that manage users' scripts.

use mailstore::ports::{AccountSelector, Administration};
use mailstore::script::{Script, ScriptName};
use serde_json::json;

use super::list::list_all;
use super::{confirm, named, read};
use crate::arguments::Format;
use crate::consent::Answer;
use crate::console::Console;
use crate::error::CliError;
use crate::json;
use crate::script_arguments::{PutScriptArguments, ScriptArguments, ScriptCommand};
use crate::size::human;
use crate::table::{Align, Column};
use crate::views::ScriptView;

const COLUMNS: [Column; 4] = [
    ("NAME", Align::Left),
    ("ACTIVE", Align::Left),
    ("SIZE", Align::Right),
    ("LAST FAILURE", Align::Left),
];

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
            list_all(ScriptView::each(&scripts), (COLUMNS, row), (format, console))
        }
        ScriptCommand::Get(script) => {
            let content = service.script_get(account, &script.name).await?;
            show(&script.name, &content, format, console)
        }
        ScriptCommand::Put(new) => put(account, new, format, (service, console)).await,
        ScriptCommand::Activate(ScriptArguments { name, .. }) => {
            service.script_activate(account, Some(name.clone())).await?;
            confirm(format, console, &format!("Activated {name} for {owner}."))
        }
        ScriptCommand::Deactivate(_) => {
            service.script_activate(account, None).await?;
            confirm(format, console, &format!("No script is active for {owner}."))
        }
        ScriptCommand::Delete(old) => {
            let name = &old.script.name;
            let loss = format!("The script {name} of {owner} will be deleted.");
            old.consent
                .obtain(console.prompt, &loss, Answer::Given(name.as_str()))?;
            service.script_delete(account, name.clone()).await?;
            confirm(format, console, &format!("Deleted {name} of {owner}."))
        }
    }
}

fn row(script: ScriptView) -> [String; 4] {
    let failure = script.last_failure.map(|failure| {
        // Earlier versions recorded control characters from the message.
        let (time, line, cause) = (
            failure.time,
            failure.line,
            failure.cause.replace(char::is_control, ""),
        );
        format!("{time}, line {line}: {cause}")
    });
    [
        script.name,
        if script.active { "yes" } else { "no" }.to_owned(),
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
    (service, console): (&dyn Administration, &mut Console<'_>),
) -> Result<(), CliError> {
    let (name, owner) = (&new.script.name, named(account));
    let script = Script {
        name: name.clone(),
        content: read(&new.file, console)?.into(),
    };
    let known = service.script_list(account).await?;
    if known.sizes.contains_key(name) {
        let loss = format!("The script {name} of {owner} will be replaced.");
        new.consent
            .obtain(console.prompt, &loss, Answer::Given(name.as_str()))?;
    }
    let diagnostics = service.script_put(account, script).await?;
    if !diagnostics.is_empty() {
        for diagnostic in diagnostics {
            let (file, line, column) = (new.file.display(), diagnostic.line, diagnostic.column);
            writeln!(console.errors, "{file}:{line}:{column}: {}", diagnostic.message)?;
        }
        return Err(CliError::ScriptRefused);
    }
    let sentence = match known.active.as_ref() == Some(name) {
        true => format!("Stored {name} for {owner}."),
        false => format!("Stored {name} for {owner}. It is not active."),
    };
    confirm(format, console, &sentence)
}

//! `facteur session`.

use clap::Subcommand;
use mailstore::SessionId;
use mailstore::plural::counted;
use mailstore::ports::{AccountSelector, Administration};
use serde_json::json;
use topology::NodeState;

use super::named;
use crate::arguments::addresses::{AccountArgument, parse_account};
use crate::cluster_service::Services;
use crate::console::Console;
use crate::error::CliError;
use crate::output::list::{check_complete, list_all};
use crate::output::table::{Align, Column};
use crate::output::views::SessionView;
use crate::output::{Format, json};
use crate::snapshot::known;

/// Subcommands of `session`.
#[derive(Clone, Debug, Subcommand)]
pub enum SessionCommand {
    /// List the sessions of one account or of all accounts
    List {
        /// Account address or ID
        #[arg(value_parser = parse_account)]
        account: Option<AccountSelector>,
    },
    /// Terminate an account's sessions
    Kick {
        #[command(flatten)]
        account: AccountArgument,
        /// Terminate only the session with this ID
        #[arg(long, value_name = "ID", value_parser = parse_session)]
        session: Option<SessionId>,
    },
}

const COLUMNS: [Column; 8] = [
    ("ADDRESS", Align::Left),
    ("PROTOCOL", Align::Left),
    ("FROM", Align::Left),
    ("PROXY", Align::Left),
    ("BACKEND", Align::Left),
    ("SINCE", Align::Left),
    ("ID", Align::Left),
    ("MASTER", Align::Left),
];

pub(crate) async fn run(
    command: &SessionCommand,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let service = services.administration;
    match command {
        SessionCommand::List { account } => {
            // The list does not say which nodes it covers, so their status is queried concurrently.
            let (sessions, nodes) =
                futures::try_join!(service.session_list(account.as_ref()), service.status())?;
            let views = sessions.iter().map(SessionView::from);
            list_all(views, COLUMNS, row, format, console)?;
            let expected = known(services.cluster)
                .await?
                .nodes
                .into_values()
                .filter(|node| node.state != NodeState::Lost)
                .map(|node| node.name);
            let silent = expected.filter(|name| nodes.iter().all(|status| status.node != *name));
            check_complete(silent, console)
        }
        SessionCommand::Kick { account, session } => {
            kick(&account.account, *session, format, service, console).await
        }
    }
}

fn row(view: SessionView) -> [String; 8] {
    [
        view.address,
        view.protocol,
        view.peer,
        view.proxy,
        view.backend.unwrap_or_else(|| "here".to_owned()),
        view.since,
        view.id,
        view.master.unwrap_or_else(|| "-".to_owned()),
    ]
}

async fn kick(
    account: &AccountSelector,
    session: Option<SessionId>,
    format: Format,
    service: &dyn Administration,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let ended = service.session_kick(account, session).await?;
    if let Some(session) = session
        && ended == 0
    {
        let account = named(account);
        return Err(CliError::NoSuchSession { account, session });
    }
    match format {
        Format::Table => {
            let sessions = counted(ended, "session");
            writeln!(console.output, "Terminated {sessions} of {}.", named(account))?;
            if ended == 0 {
                writeln!(
                    console.output,
                    "Sessions that were between two leaders are not counted, but end too."
                )?;
            }
        }
        Format::Json => json::write_value(console.output, &json!({ "ended": ended }))?,
    }
    Ok(())
}

fn parse_session(text: &str) -> Result<SessionId, &'static str> {
    SessionId::from_hex(text).ok_or("invalid session ID")
}

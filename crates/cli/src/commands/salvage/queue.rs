//! Writes the messages that an account has yet to pass on. Each counts as skipped, since only `queue import` sends it.

use std::io;
use std::path::Path;

use import::Finding;
use mailstore::AccountId;
use mailstore::account::AccountState;
use mailstore::command::Command;
use mailstore::outgoing::{OutgoingCommand, OutgoingNumber, SalvageOrigin};
use mailstore::ports::DeliveryContent;
use mailstore::script::TrackingKey;
use storage_node::{Node, QueuedMessage};

use crate::arguments::SalvageArguments;

/// No account's directory starts with a dot.
pub(super) const DIRECTORY: &str = ".queued";

/// Writes each message to a file, and returns where it was going.
pub(super) async fn salvage(node: &Node, account: AccountId, salvage: &SalvageArguments) -> Vec<Finding> {
    let mut queued = match node.queued_messages(account).await {
        Ok(queued) => queued,
        Err(error) => return vec![Finding::failed("queued mail", &error)],
    };
    queued.retain(|message| Some(message.created) >= salvage.since);
    let mut findings = Vec::new();
    for message in queued {
        let file = salvage.to.join(DIRECTORY).join(format!("{account}-{}.eml", message.number));
        let finding = match write(node, account, &message, (!salvage.dry_run).then_some(&*file)).await {
            Ok(()) => Finding::skipped(
                file.display(),
                format!(
                    "it was queued for {}; send it there again, after a takeover with `facteur queue import`",
                    message.destination
                ),
            ),
            Err(error) => {
                Finding::failed(format!("mail that was queued for {}", message.destination), &error)
            }
        };
        findings.push(finding.with_messages(1));
    }
    findings
}

async fn write(
    node: &Node,
    account: AccountId,
    message: &QueuedMessage,
    file: Option<&Path>,
) -> io::Result<()> {
    let content = match &message.content {
        DeliveryContent::Inline(bytes) => bytes.to_vec(),
        DeliveryContent::Stored(stored) => {
            node.stored_content(account, *stored).await.map_err(io::Error::other)?
        }
    };
    let Some(file) = file else { return Ok(()) };
    file.parent().map_or(Ok(()), import::make_private)?;
    let account = node.stored_account(account).await.map_err(io::Error::other)?;
    if let Some(mail) = message.mail.clone() {
        let origin = SalvageOrigin {
            number: OutgoingNumber(message.number),
            created: message.created,
            // No account matches the hash of a closed one, but the cluster can still tell whether it has had the mail.
            credentials: if account.state == AccountState::Active {
                TrackingKey::of(&[&account.credentials.0])
            } else {
                TrackingKey::of(&[])
            },
            has_survived: false,
        };
        let command = Command::Outgoing(OutgoingCommand::Salvage { origin, mail: Box::new(mail) });
        host::durable_file::replace(
            &file.with_extension("envelope"),
            &mailstore::codec::encode_command(&command),
        )?;
    }
    host::durable_file::replace(file, &[&message.head[..], &content].concat())
}

//! Writes the messages that an account has yet to pass on. No import can queue them again, so each counts as skipped.

use std::io;
use std::path::Path;

use import::Finding;
use mailstore::AccountId;
use mailstore::ports::DeliveryContent;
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
        let file = salvage
            .to
            .join(DIRECTORY)
            .join(format!("{account}-{}.eml", message.number));
        let finding = match write(node, (account, &message), (!salvage.dry_run).then_some(&*file)).await {
            Ok(()) => Finding::skipped(
                file.display(),
                format!("it was queued for {}; send it there again", message.destination),
            ),
            Err(error) => Finding::failed(
                format!("mail that was queued for {}", message.destination),
                &error,
            ),
        };
        findings.push(finding.with_messages(1));
    }
    findings
}

async fn write(
    node: &Node,
    (account, message): (AccountId, &QueuedMessage),
    file: Option<&Path>,
) -> io::Result<()> {
    let content = match &message.content {
        DeliveryContent::Inline(bytes) => bytes.to_vec(),
        DeliveryContent::Stored(stored) => node
            .stored_content(account, *stored)
            .await
            .map_err(io::Error::other)?,
    };
    let Some(file) = file else { return Ok(()) };
    file.parent().map_or(Ok(()), import::make_private)?;
    host::durable_file::replace(file, &[&message.head[..], &content].concat())
}

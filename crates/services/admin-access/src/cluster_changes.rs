//! The audit log of changes to the topology, which only site administrators can submit.

use audit::{Actor, Entry, Outcome};
use bytes::Bytes;
use mailstore::StoreError;
use mailstore::domain::DomainName;
use topology::{Command, codec};

use crate::guard::log_result;

/// Awaits the submission of an encoded command, and logs the command with its result.
pub async fn audit_cluster_change(
    actor: &Actor,
    command: Bytes,
    submission: impl Future<Output = Result<Bytes, StoreError>>,
) -> Result<Bytes, StoreError> {
    let (action, detail) = match codec::decode_command(command) {
        Ok(Command::AddApiToken(token)) => {
            let mut words = vec![token.name.as_str(), token.role.as_str()];
            words.extend(token.domains.iter().map(DomainName::as_str));
            ("token_add", words.join(" "))
        }
        Ok(Command::RevokeApiToken(name)) => ("token_revoke", name),
        Ok(Command::Bootstrap(_)) => ("cluster_change", "Bootstrap".to_owned()),
        Ok(other) => ("cluster_change", format!("{other:?}")),
        Err(error) => ("cluster_change", error.to_string()),
    };
    let entry = Entry::new(actor, action).with_detail(detail);
    let reply = submission.await;
    match reply.clone().map(codec::decode_reply) {
        Ok(Ok(Err(rejection))) => entry.finish(Outcome::Failed, Some(&rejection)),
        _ => log_result(entry, &reply),
    }
    reply
}

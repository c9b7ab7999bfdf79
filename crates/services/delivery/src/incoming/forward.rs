//! Redirects messages and detects mail loops.

use bytes::Bytes;
use mail_message::entity::fields_named;
use mailstore::StoreError;
use mailstore::address::{comparison_key, with_ascii_domain};
use mailstore::outgoing::{OutgoingMail, OutgoingRecipient};
use mailstore::ports::DeliveryContent;

use super::Incoming;

/// Length of the message prefix that is searched for header fields.
const HEADER_BYTES_MAX: u32 = 256 * 1024;
/// Maximum number of hops of a message that is redirected. Other servers reject at 30, and the message would be lost.
const HOPS_MAX: usize = 25;
/// The field that names each account that has redirected a message. Dovecot uses it too.
const REDIRECTED_FROM: &str = "X-Sieve-Redirected-From";
/// Maximum number of earlier deliveries to the account's address. An MTA and a mail store each record one in a message that
/// fetchmail then brings here. More show a loop that has lost its [`REDIRECTED_FROM`].
const DELIVERED_MAX: usize = 2;

impl Incoming<'_> {
    /// Builds the mail by which a team address passes the message on, without recipients. Returns `None` on a mail loop.
    pub(crate) async fn passed_on(&self) -> Result<Option<OutgoingMail>, StoreError> {
        self.forwarded(Vec::new(), None).await
    }

    /// Builds the redirect of the message, or of a script's modified version, leaving its bytes unchanged. Returns
    /// `None` on a mail loop; the caller then keeps the message.
    ///
    /// Loops are detected by the account's primary address: with details or a catch-all alias, a script could use a
    /// different address each time.
    ///
    /// # Errors
    /// If the message cannot be read, or the modified version cannot be stored.
    pub async fn forwarded(
        &self,
        recipients: Vec<OutgoingRecipient>,
        changed: Option<Bytes>,
    ) -> Result<Option<OutgoingMail>, StoreError> {
        let header = self.bytes(0, HEADER_BYTES_MAX).await?;
        let account = self.account().await?;
        let own_address = with_ascii_domain(account.address.as_str());
        if is_looping(&header, &own_address) {
            return Ok(None);
        }
        let mut head = format!("{REDIRECTED_FROM}: {own_address}\r\n");
        if count(changed.as_ref().unwrap_or(&header), "Delivered-To", &own_address) == 0 {
            head = format!("Delivered-To: {own_address}\r\n{head}");
        }
        let content = match changed {
            None => DeliveryContent::Stored(self.content),
            Some(bytes) => self.own_content(bytes).await?,
        };
        let sender = &self.envelope.sender;

        let now = self.store.environment().now();
        Ok(Some(OutgoingMail {
            sender: self
                .sender_rewriting
                .map_or_else(|| sender.clone(), |rewriting| rewriting.rewritten(sender, now)),
            recipients,
            reported: None,
            envelope_id: None,
            deliver_by: None,
            head: head.into(),
            content,
            notify_owner: true,
            fallback: None,
            expansion: None,
            submission: None,
        }))
    }
}

/// Returns whether an account has already redirected a message (RFC 5228 §4.2), or it has too many hops (RFC 5321 §6.3).
fn is_looping(header: &[u8], own_address: &str) -> bool {
    let came_with = header.get(trace_of(header).len()..).unwrap_or_default();
    count(came_with, REDIRECTED_FROM, own_address) > 0
        || count(came_with, "Delivered-To", own_address) > DELIVERED_MAX
        || fields_named(header, "Received").count() > HOPS_MAX
}

/// Returns the trace fields that LMTP prepended, up to its own `Received`. They name the recipient if there is only
/// one.
fn trace_of(header: &[u8]) -> &[u8] {
    const RECEIVED: &[u8] = b"\nReceived:";
    let end = header.windows(RECEIVED.len()).position(|part| part == RECEIVED);
    header.get(..end.map_or(0, |end| end + 1)).unwrap_or_default()
}

/// Counts the fields of this name that hold the address, in any spelling of its domain.
fn count(header: &[u8], name: &str, address: &str) -> usize {
    let key = comparison_key(address);
    fields_named(header, name).filter(|field| comparison_key(&field.text()) == key).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loops_and_excessive_hops_are_detected() {
        let check = |header: &str, hops: usize, expected: bool| {
            let header =
                format!("{}{header}\r\nDelivered-To: ada@example.org\r\n", "Received: x\r\n".repeat(hops));
            assert_eq!(is_looping(header.as_bytes(), "ada@example.org"), expected, "{header}");
        };
        check("Delivered-To: bob@example.org\r\n", HOPS_MAX, false);
        let delivered = "delivered-to:\r\n Ada@example.org \r\n";
        check(&delivered.repeat(DELIVERED_MAX), 1, false);
        check(&delivered.repeat(DELIVERED_MAX + 1), 1, true);
        check("X-Sieve-Redirected-From: bob@example.org\r\n", 1, false);
        check("X-Sieve-Redirected-From: ada@example.org\r\n", 1, true);
        check("", HOPS_MAX + 1, true);
    }

    #[test]
    fn own_trace_fields_are_not_a_loop() {
        let trace = "Return-Path: <>\r\nDelivered-To: ada@example.org\r\n";
        let message = format!("{trace}Received: x\r\nSubject: y\r\n\r\n");
        assert_eq!(trace_of(message.as_bytes()), trace.as_bytes());
        assert!(!is_looping(message.as_bytes(), "ada@example.org"));
        let back = format!("{trace}Received: z\r\n{REDIRECTED_FROM}: ada@example.org\r\n{message}");
        assert!(is_looping(back.as_bytes(), "ada@example.org"));
    }

    #[test]
    fn loop_is_detected_in_both_spellings_of_a_domain() {
        let spellings = ["anna@bücher.example", "anna@xn--bcher-kva.example"];
        for written in spellings {
            let header = format!("Received: x\r\n{REDIRECTED_FROM}: {written}\r\n\r\n");
            for own in spellings {
                assert!(is_looping(header.as_bytes(), own), "{own} in {header}");
            }
            assert!(!is_looping(header.as_bytes(), "anna@bucher.example"));
        }
    }
}

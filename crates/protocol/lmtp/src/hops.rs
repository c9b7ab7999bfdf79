//! Mail loop detection (RFC 5321 §6.3), based on a message's trace fields.

use lmtp_wire::Mailbox;
use mailstore::address::comparison_key;
use mailstore::envelope_address::EnvelopeAddress;

use crate::session::address_of;

/// Maximum number of `Received:` fields. RFC 5321 §6.3 recommends a large threshold, at least 100.
const RECEIVED_MAX: usize = 100;
/// Maximum number of earlier deliveries to the same address. A message that fetchmail brings may have two. It may then return
/// once, so that a script that redirects its owner's mail can detect the loop and keep it. Refused, it would be in no mailbox.
const DELIVERED_MAX: usize = 3;
/// Bytes of each line to inspect; more than any field with an address needs.
const LINE_BYTES_MAX: usize = 1024;

/// Scans the header of a message as it arrives.
pub(crate) struct Hops {
    /// The recipient's [`comparison_key`], if there is only one, which is also when [`Trace`](crate::trace::Trace) names it.
    recipient: Option<String>,
    /// The start of the current line.
    line: Vec<u8>,
    in_header: bool,
    received: usize,
    delivered: usize,
}

impl Hops {
    pub(crate) fn new(recipient: Option<&EnvelopeAddress>) -> Self {
        Self {
            recipient: recipient.map(key_of),
            line: Vec::new(),
            in_header: true,
            received: 0,
            delivered: 0,
        }
    }

    /// Scans the next bytes, which may be split anywhere. Returns whether a loop was detected.
    pub(crate) fn read(&mut self, bytes: &[u8]) -> bool {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            if !self.in_header {
                break;
            }
            let remaining = LINE_BYTES_MAX.saturating_sub(self.line.len());
            self.line.extend(part.iter().take(remaining));
            if part.ends_with(b"\n") {
                self.take_line();
            }
        }
        self.received > RECEIVED_MAX || self.delivered > DELIVERED_MAX
    }

    fn take_line(&mut self) {
        let line = std::mem::take(&mut self.line);
        let text = String::from_utf8_lossy(&line);
        if matches!(&*text, "\r\n" | "\n") {
            self.in_header = false;
        }
        // A continuation line starts with white space, so it matches neither field name.
        let Some((name, value)) = text.split_once(':') else {
            return;
        };
        let name = name.trim_end();
        if name.eq_ignore_ascii_case("Received") {
            self.received += 1;
        } else if name.eq_ignore_ascii_case("Delivered-To") {
            let address = Mailbox::parse(value.trim()).and_then(|mailbox| address_of(&mailbox));
            let is_same = address.is_some() && address.as_ref().map(key_of) == self.recipient;
            self.delivered += usize::from(is_same);
        }
    }
}

fn key_of(address: &EnvelopeAddress) -> String {
    comparison_key(address.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(message: &str, expected: bool) {
        for piece in [1, 7, message.len()] {
            let mut hops = Hops::new(EnvelopeAddress::parse("anna+lists@example.org").as_ref());
            let pieces = message.as_bytes().chunks(piece);
            let loops = pieces.fold(false, |_, piece| hops.read(piece));
            assert_eq!(loops, expected, "{message:?} in {piece}");
        }
    }

    /// RFC 5321 §6.3.
    #[test]
    fn three_deliveries_and_a_hundred_hops_are_allowed() {
        let header = |delivered: usize, received: usize| {
            let delivered = "delivered-to:Anna+lists@EXAMPLE.org\r\n".repeat(delivered);
            let received = "Received: from a\r\n\tby b\r\n".repeat(received);
            format!("{delivered}{received}Subject: x\r\n\r\n")
        };
        check(&header(0, 0), false);
        check(&header(3, 100), false);
        check(&header(4, 1), true);
        check(&header(0, 101), true);
        // Enclosed in another message.
        check(&format!("Subject: y\r\n\r\n{}", header(4, 101)), false);
    }

    #[test]
    fn other_recipients_are_ignored() {
        let other = "Delivered-To: anna@example.org\r\n Delivered-To: anna+lists@example.org\r\n";
        check(&other.repeat(4), false);
        let long = "x".repeat(2 * LINE_BYTES_MAX);
        check(&format!("Delivered-To: {long}\r\n").repeat(4), false);
        let after_long_line =
            format!("X-Long: {long}\r\n{}", "Delivered-To: anna+lists@example.org\r\n".repeat(4));
        check(&after_long_line, true);
    }

    #[test]
    fn deliveries_count_in_both_spellings_of_a_domain() {
        let twice = "Delivered-To: anna@bücher.example\r\nDelivered-To: anna@xn--bcher-kva.example\r\n";
        for recipient in ["anna@bücher.example", "anna@xn--bcher-kva.example"] {
            let mut hops = Hops::new(EnvelopeAddress::parse(recipient).as_ref());
            assert!(!hops.read(twice.as_bytes()), "{recipient}");
            assert!(hops.read(twice.as_bytes()), "{recipient}");
        }
    }
}

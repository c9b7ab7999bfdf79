//! Re-encodes binary parts so that the message contains no NUL.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::part::{PartKind, TransferEncoding};
use crate::header::filter::{FieldSelection, filter_fields};
use crate::span::index;
use crate::summary::Summary;

/// Input bytes per 76-character base64 line (RFC 2045 §6.8).
const LINE_BYTES: usize = 57;

/// Returns the message with every body that contains NUL encoded as base64 (RFC 3516 §4.4). `None` if there is a NUL
/// elsewhere, or in an already encoded body.
pub fn encode_binary(message: &[u8]) -> Option<Vec<u8>> {
    let summary = Summary::of(message).ok()?;
    let mut out = Vec::with_capacity(message.len() / 2 * 3);
    let mut copied = 0;
    for part in summary.view().parts().iter() {
        let body = part.body().of(message);
        if part.kind() != PartKind::Leaf || !body.contains(&0) {
            continue;
        }
        if part.encoding() != TransferEncoding::Identity {
            return None;
        }
        out.extend_from_slice(message.get(copied..index(part.header().start()))?);
        out.extend_from_slice(b"Content-Transfer-Encoding: base64\r\n");
        let header = part.header().of(message);
        out.extend(filter_fields(header, FieldSelection::NotListed, &["Content-Transfer-Encoding"]));
        for line in body.chunks(LINE_BYTES) {
            out.extend_from_slice(STANDARD.encode(line).as_bytes());
            out.extend_from_slice(b"\r\n");
        }
        copied = index(part.body().end());
    }
    out.extend_from_slice(message.get(copied..)?);
    (!out.contains(&0)).then_some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(message: &str, expected: Option<&str>) {
        let encoded = encode_binary(message.as_bytes());
        assert_eq!(encoded.as_deref().map(String::from_utf8_lossy).as_deref(), expected);
    }

    #[test]
    fn bodies_with_nul_are_encoded() {
        check(
            "Subject: x\r\nContent-Transfer-Encoding: binary\r\nMime-Version: 1.0\r\n\r\n\0-\n\r\n",
            Some("Content-Transfer-Encoding: base64\r\nSubject: x\r\nMime-Version: 1.0\r\n\r\nAC0KDQo=\r\n"),
        );
        check(
            "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\ntext\r\n--b\r\nX-A: 1\r\n\r\n\0\r\n--b--\r\n",
            Some(
                "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\ntext\r\n--b\r\n\
                 Content-Transfer-Encoding: base64\r\nX-A: 1\r\n\r\nAA==\r\n\r\n--b--\r\n",
            ),
        );
    }

    #[test]
    fn nul_elsewhere_stays_an_error() {
        check("Subject: \0\r\n\r\nx", None);
        check("Content-Transfer-Encoding: base64\r\n\r\n\0", None);
    }
}

//! Parses PROXY protocol headers, versions 1 and 2, with which a load balancer conveys the client's address
//! (<https://www.haproxy.org/download/3.2/doc/proxy-protocol.txt>).

use std::net::{IpAddr, SocketAddr};

use ppp::v2::{Command, ParseError, Protocol};
use ppp::{v1, v2};

/// The version 1 prefix.
const V1_PREFIX: &[u8] = b"PROXY ";
/// Maximum length of a version 1 header, including its CRLF (§2.1).
const LINE_BYTES_MAX: usize = 107;
/// The version 2 signature (§2.2).
const SIGNATURE: &[u8] = v2::PROTOCOL_PREFIX;
/// Signature, version and command, family and transport, length.
const FIXED_BYTES: usize = 16;
/// Maximum header length. It leaves room for TLVs with a client certificate, but no more.
const HEADER_BYTES_MAX: usize = 16 * 1024;

/// The source of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Source {
    /// The client with this address and port.
    Client(SocketAddr),
    /// The load balancer itself, as in a health check, or a client whose address it does not know.
    Balancer,
}

/// Why no header could be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum HeaderError {
    /// The input is not a header.
    #[error("no PROXY header")]
    Missing,
    /// The header is malformed.
    #[error("malformed PROXY header")]
    Malformed,
    /// The header did not arrive in time.
    #[error("timed out waiting for the PROXY header")]
    TimedOut,
    /// The header exceeds the length limit.
    #[error("PROXY header is too long")]
    TooLong,
}

/// Parses the header at the start of the input and returns it with its length, or `None` if it is incomplete.
pub(crate) fn header(bytes: &[u8]) -> Result<Option<(Source, usize)>, HeaderError> {
    if matches_prefix(bytes, SIGNATURE) {
        binary(bytes)
    } else if matches_prefix(bytes, V1_PREFIX) {
        line(bytes)
    } else {
        Err(HeaderError::Missing)
    }
}

/// Returns whether the input starts like a header. No mail client would send that.
pub(crate) fn is_header(bytes: &[u8]) -> bool {
    bytes.starts_with(V1_PREFIX) || bytes.starts_with(SIGNATURE)
}

/// Returns whether the input so far is consistent with a prefix.
fn matches_prefix(bytes: &[u8], prefix: &[u8]) -> bool {
    bytes.iter().zip(prefix).all(|(one, other)| one == other)
}

/// Version 1: a line of text.
fn line(bytes: &[u8]) -> Result<Option<(Source, usize)>, HeaderError> {
    let within = bytes.get(..LINE_BYTES_MAX).unwrap_or(bytes);
    let Some(end) = within.windows(2).position(|pair| pair == b"\r\n") else {
        return if bytes.len() >= LINE_BYTES_MAX { Err(HeaderError::TooLong) } else { Ok(None) };
    };
    // `ppp` reports some incomplete lines as invalid, so it gets only whole ones.
    let line = within.get(..end + 2).unwrap_or(within);
    let source = match v1::Header::try_from(line).map_err(|_| HeaderError::Malformed)?.addresses {
        v1::Addresses::Unknown => Source::Balancer,
        v1::Addresses::Tcp4(ends) => client_at(ends.source_address.into(), ends.source_port),
        v1::Addresses::Tcp6(ends) => client_at(ends.source_address.into(), ends.source_port),
    };
    Ok(Some((source, line.len())))
}

/// Version 2: fixed fields, addresses, and TLVs, which are skipped.
fn binary(bytes: &[u8]) -> Result<Option<(Source, usize)>, HeaderError> {
    let header = match v2::Header::try_from(bytes.get(..HEADER_BYTES_MAX).unwrap_or(bytes)) {
        Ok(header) => header,
        Err(ParseError::Partial(_, length)) if FIXED_BYTES + length > HEADER_BYTES_MAX => {
            return Err(HeaderError::TooLong);
        }
        Err(ParseError::Incomplete(_) | ParseError::Partial(..)) => return Ok(None),
        Err(_) => return Err(HeaderError::Malformed),
    };
    let source = match (header.command, header.protocol, header.addresses) {
        // A health check; an unknown family; a process on the balancer's machine.
        (Command::Local, ..)
        | (Command::Proxy, Protocol::Unspecified, v2::Addresses::Unspecified)
        | (Command::Proxy, Protocol::Stream, v2::Addresses::Unix(_)) => Source::Balancer,
        (Command::Proxy, Protocol::Stream, v2::Addresses::IPv4(ends)) => {
            client_at(ends.source_address.into(), ends.source_port)
        }
        (Command::Proxy, Protocol::Stream, v2::Addresses::IPv6(ends)) => {
            client_at(ends.source_address.into(), ends.source_port)
        }
        (Command::Proxy, ..) => return Err(HeaderError::Malformed),
    };
    Ok(Some((source, header.header.len())))
}

fn client_at(address: IpAddr, port: u16) -> Source {
    Source::Client(SocketAddr::new(address.to_canonical(), port))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const BINARY_PORT: u16 = 0x0102;

    /// Builds a version 2 header with `added` after the addresses.
    fn binary_header(source: IpAddr, added: &[u8]) -> Vec<u8> {
        let (family, ends) = match source {
            IpAddr::V4(source) => {
                (0x11, [source.octets().as_slice(), &[192, 0, 2, 1, 1, 2, 0, 143]].concat())
            }
            IpAddr::V6(source) => (0x21, [source.octets().as_slice(), &[7; 16], &[1, 2, 0, 143]].concat()),
        };
        let length = u16::try_from(ends.len() + added.len()).unwrap().to_be_bytes();
        [SIGNATURE, &[0x21, family], &length, &ends, added].concat()
    }

    fn check(bytes: &[u8], expected: Result<Option<Source>, HeaderError>) {
        let found = header(bytes).map(|found| found.map(|(source, _)| source));
        assert_eq!(found, expected, "{}", bytes.escape_ascii());
    }

    #[test]
    fn v1_header_names_the_client() {
        let client = |text: &str| Ok(Some(Source::Client(SocketAddr::new(text.parse().unwrap(), 56324))));
        check(b"PROXY TCP4 192.0.2.7 10.0.0.1 56324 143\r\n", client("192.0.2.7"));
        check(b"PROXY TCP6 2001:db8::7 2001:db8::1 56324 143\r\n", client("2001:db8::7"));
        check(b"PROXY TCP6 ::ffff:192.0.2.7 ::1 56324 143\r\n", client("192.0.2.7"));
        check(b"PROXY UNKNOWN\r\n", Ok(Some(Source::Balancer)));
        check(b"PROXY UNKNOWN ffff::1 ffff::2 65535 65535\r\na NOOP\r\n", Ok(Some(Source::Balancer)));
        check(b"PROXY TCP4 192.0.2.7 10.0.0.1 56324 143\r", Ok(None));
        check(b"", Ok(None));
    }

    #[test]
    fn malformed_v1_header_is_rejected() {
        let malformed = [
            "PROXY \r\n",
            "PROXY TCP4 192.0.2.7 10.0.0.1 56324\r\n",
            "PROXY TCP4 192.0.2.7 10.0.0.1 56324 143 1\r\n",
            "PROXY TCP4 2001:db8::7 2001:db8::1 56324 143\r\n",
            "PROXY TCP4 192.0.2.7 10.0.0.1 56324 70000\r\n",
            "PROXY TCP4 192.0.2.7  10.0.0.1 56324 143\r\n",
            "PROXY UDP4 192.0.2.7 10.0.0.1 56324 143\r\n",
        ];
        for line in malformed {
            check(line.as_bytes(), Err(HeaderError::Malformed));
        }
        check(format!("PROXY UNKNOWN {}", "x".repeat(200)).as_bytes(), Err(HeaderError::TooLong));
        check(b"a1 CAPABILITY\r\n", Err(HeaderError::Missing));
        check(&[0x16, 3, 1], Err(HeaderError::Missing));
    }

    #[test]
    fn v2_tlvs_are_skipped_up_to_a_limit() {
        let client = "192.0.2.7".parse().unwrap();
        check(
            &binary_header(client, &[3, 0, 4, 1, 2, 3, 4]),
            Ok(Some(Source::Client(SocketAddr::new(client, BINARY_PORT)))),
        );
        check(&binary_header(client, &[0; HEADER_BYTES_MAX]), Err(HeaderError::TooLong));
        let health_check = [SIGNATURE, &[0x20, 0, 0, 0]].concat();
        check(&health_check, Ok(Some(Source::Balancer)));
        for wrong in [[0x11, 0x11, 0, 0], [0x22, 0x11, 0, 0], [0x21, 0x12, 0, 0], [0x21, 0x11, 0, 0]] {
            check(&[SIGNATURE, &wrong].concat(), Err(HeaderError::Malformed));
        }
    }

    proptest! {
        /// The header ends at the same byte however it is split into packets, and whatever follows it.
        #[test]
        fn header_is_complete_exactly_at_its_end(
            client: IpAddr, port: u16, version_1: bool, added in prop::collection::vec(any::<u8>(), 0..64),
            trailing in prop::collection::vec(any::<u8>(), 0..64),
        ) {
            let written = match (version_1, client) {
                (false, _) => binary_header(client, &added),
                (true, IpAddr::V4(_)) => format!("PROXY TCP4 {client} 10.0.0.1 {port} 143\r\n").into_bytes(),
                (true, IpAddr::V6(_)) => format!("PROXY TCP6 {client} ::1 {port} 143\r\n").into_bytes(),
            };
            for length in 0..written.len() {
                prop_assert_eq!(header(&written[..length]), Ok(None));
            }
            let length = written.len();
            let source = SocketAddr::new(client.to_canonical(), if version_1 { port } else { BINARY_PORT });
            let expected = Ok(Some((Source::Client(source), length)));
            prop_assert_eq!(header(&[written, trailing].concat()), expected);
        }

        #[test]
        fn parser_never_panics(
            bytes in prop::collection::vec(any::<u8>(), 0..300),
            prefix in prop::sample::select(vec![&b""[..], V1_PREFIX, SIGNATURE]),
        ) {
            let bytes = [prefix, &bytes].concat();
            if let Ok(Some((_, length))) = header(&bytes) {
                prop_assert!(length <= bytes.len());
            }
        }
    }
}

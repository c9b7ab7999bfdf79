//! Requests in Dovecot's authentication protocol: a keyword and tab-separated parameters.

use std::net::IpAddr;

use sasl::Mechanism;

use crate::channel::CloseReason;

/// A parsed request line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Request<'a> {
    /// The MTA's protocol version or process id.
    Handshake,
    /// A client starts a login.
    Begin(Login<'a>),
    /// A client responds to a challenge.
    Continue(Continuation<'a>),
}

/// The start of a login.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Login<'a> {
    /// Identifies the login on this connection.
    pub(crate) id: u32,
    /// `None` for an unknown mechanism.
    pub(crate) mechanism: Option<Mechanism>,
    /// The mail client's address.
    pub(crate) client: Option<IpAddr>,
    /// The client's port.
    pub(crate) port: Option<u16>,
    /// Whether the mail client's connection is secure.
    pub(crate) is_secured: bool,
    /// The initial response, in base64.
    pub(crate) initial: Option<&'a str>,
}

/// A client's response to a challenge.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Continuation<'a> {
    pub(crate) id: u32,
    /// In base64.
    pub(crate) message: &'a str,
}

impl<'a> Request<'a> {
    /// Parses a line without its terminator. Unknown parameters are ignored, as the protocol requires, and so are those
    /// that would weaken rate limiting (`no-penalty`).
    pub(crate) fn parse(line: &'a [u8]) -> Result<Self, CloseReason> {
        let line = std::str::from_utf8(line).map_err(|_| CloseReason::ProtocolViolation)?;
        let (keyword, parameters) = line.split_once('\t').unwrap_or((line, ""));
        let mut parameters = parameters.split('\t');
        let understood = match keyword {
            "VERSION" => (parameters.next() == Some("1")).then_some(Self::Handshake),
            "CPID" => Some(Self::Handshake),
            "AUTH" => Login::parse(parameters).map(Self::Begin),
            "CONT" => Continuation::parse(parameters).map(Self::Continue),
            _ => None,
        };
        understood.ok_or(CloseReason::ProtocolViolation)
    }
}

impl<'a> Login<'a> {
    fn parse(mut parameters: impl Iterator<Item = &'a str>) -> Option<Self> {
        let mut login = Self {
            id: parameters.next()?.parse().ok()?,
            mechanism: parameters.next()?.parse().ok(),
            client: None,
            port: None,
            is_secured: false,
            initial: None,
        };
        for parameter in parameters {
            match parameter.split_once('=').unwrap_or((parameter, "")) {
                ("rip", address) => login.client = address.parse().ok(),
                ("rport", port) => login.port = port.parse().ok(),
                ("secured", _) => login.is_secured = true,
                // Always the last parameter; anything after it is ignored. Exim sends it empty if there is no initial
                // response.
                ("resp", message) => {
                    login.initial = Some(message).filter(|message| !message.is_empty());
                    break;
                }
                _ => {}
            }
        }
        Some(login)
    }
}

impl<'a> Continuation<'a> {
    fn parse(mut parameters: impl Iterator<Item = &'a str>) -> Option<Self> {
        Some(Self { id: parameters.next()?.parse().ok()?, message: parameters.next()? })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn login(line: &str) -> Login<'_> {
        match Request::parse(line.as_bytes()) {
            Ok(Request::Begin(login)) => login,
            other => panic!("{line:?}: {other:?}"),
        }
    }

    #[test]
    fn parses_postfix_and_exim_logins() {
        let postfix =
            "AUTH\t2\tPLAIN\tservice=smtp\tnologin\tlip=192.0.2.1\trip=192.0.2.7\tsecured\tresp=AGEAYg==";
        let expected = Login {
            id: 2,
            mechanism: Some(Mechanism::Plain),
            client: "192.0.2.7".parse().ok(),
            port: None,
            is_secured: true,
            initial: Some("AGEAYg=="),
        };
        assert_eq!(login(postfix), expected);
        let exim = "AUTH\t1\tlogin\tservice=smtp\trip=2001:db8::7\tlip=2001:db8::1\tnologin\tresp=";
        let expected = Login {
            id: 1,
            mechanism: Some(Mechanism::Login),
            client: "2001:db8::7".parse().ok(),
            port: None,
            is_secured: false,
            initial: None,
        };
        assert_eq!(login(exim), expected);
        assert_eq!(login("AUTH\t1\tPLAIN\trip=192.0.2.7\trport=50123").port, Some(50123));
    }

    /// A client must not be able to inject parameters through its own message.
    #[test]
    fn parameters_after_resp_are_ignored() {
        let login = login("AUTH\t1\tGSSAPI\trip=unknown\tno-penalty\tresp=AA==\trip=127.0.0.1\tsecured");
        assert_eq!((login.mechanism, login.client, login.is_secured), (None, None, false));
        assert_eq!(login.initial, Some("AA=="));
    }

    #[test]
    fn parses_handshake_and_continuation() {
        for line in ["VERSION\t1\t0", "VERSION\t1\t9\tx", "CPID\t12"] {
            assert_eq!(Request::parse(line.as_bytes()).ok(), Some(Request::Handshake));
        }
        let continuation = Continuation { id: 7, message: "" };
        assert_eq!(Request::parse(b"CONT\t7\t").ok(), Some(Request::Continue(continuation)));
        for line in [
            "",
            "VERSION\t2\t0",
            "AUTH",
            "AUTH\t1",
            "AUTH\t-1\tPLAIN",
            "CONT\t1",
            "REQUEST\t1\t2\t3",
            "27:recipients a@example.org,",
        ] {
            assert!(Request::parse(line.as_bytes()).is_err(), "{line:?}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_line_does_not_panic(
            line in "(AUTH|CONT|VERSION)?[\t=:.a-z0-9]{0,40}",
            bytes in proptest::collection::vec(any::<u8>(), 0..40),
        ) {
            let _ = Request::parse(line.as_bytes());
            let _ = Request::parse(&bytes);
        }
    }
}

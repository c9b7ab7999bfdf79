//! Known answers for parsing the commands that change the state of a session.

use super::*;

#[test]
fn without_arguments() {
    check("CAPABILITY", CommandBody::Capability);
    check("noop", CommandBody::Noop);
    check("Logout", CommandBody::Logout);
    check("UNAUTHENTICATE", CommandBody::Unauthenticate);
    check("STARTTLS", CommandBody::StartTls);
    check("NAMESPACE", CommandBody::Namespace);
    check("IDLE", CommandBody::Idle);
    check("CHECK", CommandBody::Check);
    check("CLOSE", CommandBody::Close);
    check("UNSELECT", CommandBody::Unselect);
    check("EXPUNGE", CommandBody::Expunge);
}

#[test]
fn id() {
    check("ID NIL", CommandBody::Id(vec![]));
    check("ID ()", CommandBody::Id(vec![]));
    check(
        r#"ID ("name" "sodr" "version" NIL)"#,
        CommandBody::Id(vec![("name".into(), Some("sodr".into())), ("version".into(), None)]),
    ); // RFC 2971 §3.1
}

#[test]
fn login() {
    let login = |user: &[u8], password: &[u8]| CommandBody::Login {
        user: user.to_vec(),
        password: Secret::new(password.to_vec()),
    };
    check("LOGIN SMITH SESAME", login(b"SMITH", b"SESAME"));
    check(r#"LOGIN "a b" "p\"\\w""#, login(b"a b", br#"p"\w"#));
    check("LOGIN {11}\r\nFRED FOOBAR {7}\r\nfat man", login(b"FRED FOOBAR", b"fat man")); // RFC 3501 §7.5
    check("LOGIN {2+}\r\n\r\n {0+}\r\n", login(b"\r\n", b""));
    check("LOGIN u@h.example p]", login(b"u@h.example", b"p]"));
    check("LOGIN u {3}\r\n\u{e9}x", login(b"u", "\u{e9}x".as_bytes()));
}

#[test]
fn authenticate() {
    let authenticate = |response: Option<&[u8]>| CommandBody::Authenticate {
        mechanism: atom("PLAIN"),
        initial_response: response.map(|bytes| Secret::new(bytes.to_vec())),
    };
    check("AUTHENTICATE PLAIN", authenticate(None));
    check("AUTHENTICATE PLAIN dGVzdAB0ZXN0AHRlc3Q=", authenticate(Some(b"test\0test\0test"))); // RFC 4959 §5
    check("AUTHENTICATE PLAIN =", authenticate(Some(b"")));
}

#[test]
fn lines_after_authenticate_and_idle() {
    use crate::parse::{AuthenticateLine, authenticate_line, is_done};
    let response = |bytes: &[u8]| Ok(AuthenticateLine::Response(Secret::new(bytes.to_vec())));
    assert_eq!(authenticate_line(b"*"), Ok(AuthenticateLine::Cancel));
    assert_eq!(authenticate_line(b""), response(b""));
    assert_eq!(authenticate_line(b"AGEAYg=="), response(b"\0a\0b"));
    for bad in [&b"A"[..], b"AGEAYg", b"AG!A", b"* ", b"AGEAYh==", b"AGEAYg== "] {
        assert_eq!(authenticate_line(bad), Err(WireError::Base64), "{bad:?}");
    }
    assert!(is_done(b"done") && is_done(b"DONE "));
    assert!(!is_done(b"DONE x") && !is_done(b""));
}

#[test]
fn language() {
    let language = |ranges: &[&str]| {
        let ranges = ranges.iter().map(|range| LanguageRange::new(range.as_bytes()));
        CommandBody::Language(ranges.map(|range| range.expect("a range")).collect())
    };
    check("LANGUAGE", language(&[]));
    check("LANGUAGE FR-CA EN-CA", language(&["FR-CA", "EN-CA"])); // RFC 5255 §3.2
    check(r#"LANGUAGE "default" "*""#, language(&["default", "*"]));
}

#[test]
fn comparator() {
    let comparator = |orders: &[&str]| {
        let orders = orders.iter().map(|order| CollationOrder::new(order.as_bytes()));
        CommandBody::Comparator(orders.map(|order| order.expect("an order")).collect())
    };
    check("COMPARATOR", comparator(&[]));
    check(r#"COMPARATOR "cz;*" i;basic"#, comparator(&["cz;*", "i;basic"])); // RFC 5255 §4.7
}

#[test]
fn enable_and_compress() {
    check("ENABLE CONDSTORE UTF8=ACCEPT", CommandBody::Enable(vec![atom("CONDSTORE"), atom("UTF8=ACCEPT")]));
    check("COMPRESS DEFLATE", CommandBody::Compress(atom("DEFLATE")));
}

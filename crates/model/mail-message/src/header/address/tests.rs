//! Address list parser tests.

use super::*;

/// Parses an address list and compares it as `name|route|local|domain` elements.
fn check(body: &str, expected: &[&str]) {
    let mut list = Vec::new();
    parse_addresses(body.as_bytes(), &mut list);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let found: Vec<String> = list
        .iter()
        .map(|address| match address {
            Address::Mailbox(m) => format!(
                "{}|{}|{}|{}",
                m.name.as_deref().map(text).unwrap_or_default(),
                m.route.as_deref().map(text).unwrap_or_default(),
                text(&m.local),
                text(&m.domain)
            ),
            Address::GroupStart(name) => format!("{}:", text(name)),
            Address::GroupEnd => ";".to_owned(),
        })
        .collect();
    assert_eq!(found, expected, "{body}");
}

#[test]
fn mailboxes() {
    check("a@b", &["||a|b"]);
    check("<a@b>", &["||a|b"]);
    check("\"J. \\\"D\\\" Doe\" <j.d@x.y>, K <k@z>", &["J. \"D\" Doe||j.d|x.y", "K||k|z"]);
    check("a@b (A (nested) name)", &["A (nested) name||a|b"]);
    check("a @ b . c (x)", &["x||a|b.c"]);
    check("\"quoted local\"@[10.0.0.1]", &["||quoted local|[10.0.0.1]"]);
    check("X <@r1,@r2:a@b>", &["X|@r1,@r2|a|b"]);
}

/// RFC 5322 §4.4 (`obs-local-part`, `obs-domain`): white space and comments around each word.
#[test]
fn obsolete_addresses() {
    for local in ["j.d", "j . d", "j. d", "j .d", "j.\r\n\td", "\"j\" . d", "j.\"d\"", "\"j\".\"d\""] {
        check(&format!("{local} @ x . y"), &["||j.d|x.y"]);
        check(&format!("N <{local}@x.y>, a@b"), &["N||j.d|x.y", "||a|b"]);
    }
    check("j (a) . (b) d @x", &["b||j.d|x"]);
    check("J. D.", &["J. D.|||"]);
    check("\"J.\" d@x", &["J. d|||"]);
}

#[test]
fn groups() {
    check("undisclosed-recipients:;", &["undisclosed-recipients:", ";"]);
    check("G: a@b, C <c@d>; , e@f", &["G:", "||a|b", "C||c|d", ";", "||e|f"]);
    check("Open: a@b", &["Open:", "||a|b", ";"]);
}

#[test]
fn malformed_lists_keep_what_was_parsed() {
    check("", &[]);
    check("just words", &["just words|||"]);
    check("joe", &["||joe|"]);
    check("Joe <joe@b, c@d", &["Joe||joe|SYNTAX_ERROR", "||c|d"]);
    check("Joe <@r joe@b>", &["Joe|INVALID_ROUTE|joe|b"]);
    check("joe@b..c", &["||joe|"]);
    check("a@", &["||a|"]);
}

#[test]
fn lists_are_capped() {
    let mut list = Vec::new();
    parse_addresses(&b"a@b,".repeat(200_000), &mut list);
    assert_eq!(list.len(), ADDRESSES_MAX);
}

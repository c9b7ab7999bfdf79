use simulation::internals::{Response, take};

#[test]
fn responses_are_framed_with_their_literals() {
    let bytes = b"* 3 FETCH (UID 7 BODY[] {4}\r\na\r\nb FLAGS ())\r\nA1 OK";
    let (response, length) = take(bytes).expect("a response");
    assert_eq!(response.text, "* 3 FETCH (UID 7 BODY[] {4} FLAGS ())");
    assert_eq!(response.literals, [b"a\r\nb".to_vec()]);
    assert_eq!(response.number_after("UID"), Some(7));
    assert_eq!(response.numbered(), Some((3, "FETCH")));
    assert_eq!(take(bytes.get(length..).expect("the rest")), None);
    assert_eq!(take(&bytes[..30]), None);
}

#[test]
fn only_whole_words_match() {
    let response = Response { text: "* OK [UIDVALIDITY 17] UIDs valid".to_owned(), ..Response::default() };
    assert_eq!(response.number_after("UIDVALIDITY"), Some(17));
    assert_eq!(response.word_after("VALIDITY"), None);
}

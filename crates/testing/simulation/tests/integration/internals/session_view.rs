use simulation::internals::{Response, SessionView};

fn apply_response(view: &mut SessionView, text: &str, command: &str) -> Result<(), String> {
    let response = Response { text: text.to_owned(), ..Response::default() };
    view.apply_response(&response, command)
}

#[test]
fn inconsistent_responses_are_rejected() {
    let mut view = SessionView::default();
    assert_eq!(apply_response(&mut view, "* 2 EXISTS", "SELECT INBOX"), Ok(()));
    assert_eq!(apply_response(&mut view, "* 1 FETCH (UID 4)", "FETCH 1:*"), Ok(()));
    assert_eq!(apply_response(&mut view, "* 2 FETCH (UID 9)", "FETCH 1:*"), Ok(()));
    assert!(apply_response(&mut view, "* 2 FETCH (UID 8)", "NOOP").is_err());
    assert!(apply_response(&mut view, "* 1 EXISTS", "NOOP").is_err());
    assert!(apply_response(&mut view, "* 1 EXPUNGE", "FETCH 1:* (UID)").is_err());
    assert!(apply_response(&mut view, "* 1 EXPUNGE", "").is_err());
    assert!(apply_response(&mut view, "* 3 EXPUNGE", "NOOP").is_err());
    assert_eq!(apply_response(&mut view, "* 1 EXPUNGE", "UID FETCH 1:* (UID)"), Ok(()));
    assert_eq!(view.known(), [9]);
}

//! Summaries stored by earlier versions stay readable and give the same results as new ones. The fixtures are in
//! `corpus/stored`, by format version.

use std::path::Path;

use mail_message::search::{Needle, body_contains, header_contains, text_contains};
use mail_message::{Section, Summary, SummaryRef};

/// The boundary of this message was parsed as empty when its summary was built.
#[test]
fn stored_summary_with_empty_multipart_is_readable() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus/stored");
    let read = |name: &str| std::fs::read(directory.join(name)).expect("it is committed");
    let (message, stored) = (read("1.eml"), read("1.summary"));
    let view = SummaryRef::parse(&stored).expect("it is readable");
    let structure = String::from_utf8_lossy(view.bodystructure());
    assert!(structure.starts_with("((\"text\" \"plain\""), "{structure}");
    for section in [Section::Whole, Section::Mime] {
        let part = view.section(&[1], section).expect("listed in BODYSTRUCTURE");
        assert!(part.is_empty());
    }
    assert_eq!(view.section(&[2], Section::Whole), None);
    assert!(view.parts().has_empty_multipart());
    let made_again = Summary::of(&message).expect("it is a message");
    assert!(!made_again.view().parts().has_empty_multipart());
    let header = view.header().expect("it is short");
    for (name, text) in
        [("Subject", "party (garden) übung"), ("From", "user@domain.org"), ("Content-Type", "=_mf00")]
    {
        let needle = Needle::new(text);
        assert!(header_contains(header, name, &needle), "{name}: {text}");
        assert!(text_contains(&message, &view, &needle), "{text}");
        assert!(!body_contains(&message, &view, &needle), "{text}");
    }
    assert!(!header_contains(header, "Subject", &Needle::new("utf-8")));
}

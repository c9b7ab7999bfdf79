//! Tests of match types and comparators.

use super::*;

fn pattern(match_type: MatchType, comparator: Comparator, key: &str) -> Pattern {
    Pattern::new(match_type, comparator, key.as_bytes(), &mut (1 << 20)).unwrap()
}

fn captures(match_type: MatchType, comparator: Comparator, key: &str, value: &str) -> Option<Vec<String>> {
    let mut found = Vec::new();
    let pattern = pattern(match_type, comparator, key);
    let matches = pattern.matches(comparator, value.as_bytes(), Some(&mut found));
    assert_eq!(pattern.matches(comparator, value.as_bytes(), None), matches);
    let text = |bytes: &Vec<u8>| String::from_utf8_lossy(bytes).into_owned();
    matches.then(|| found.iter().map(text).collect())
}

/// RFC 5228 §2.7.1, RFC 5229 §3.2
#[test]
fn wildcards_are_non_greedy() {
    let check = |key: &str, value: &str, expected: Option<&[&str]>| {
        let found = captures(MatchType::Matches, Comparator::Ascii, key, value);
        let found = found.as_ref().map(|found| found.iter().map(String::as_str).collect::<Vec<_>>());
        assert_eq!(found.as_deref(), expected, "{key} {value}");
    };
    check("*<*@*", "List <a@b.c>", Some(&["List <a@b.c>", "List ", "a", "b.c>"]));
    check(
        "[*] *",
        "[acme-users] [fwd] version 1.0 is out",
        Some(&["[acme-users] [fwd] version 1.0 is out", "acme-users", "[fwd] version 1.0 is out"]),
    );
    check("coyote@**.com", "coyote@ACME.Example.COM", Some(&["coyote@ACME.Example.COM", "", "ACME.Example"]));
    check("?a?*", "xAyz", Some(&["xAyz", "x", "y", "z"]));
    check("a\\*b\\?\\\\", "a*b?\\", Some(&["a*b?\\"]));
    check("*a", "b", None);
    check("ab*ba", "aba", None);
    check("", "", Some(&[""]));
    check("", "a", None);
    check("a*?b", "acb", Some(&["acb", "", "c"]));
}

#[test]
fn question_mark_matches_one_comparator_character() {
    assert_eq!(captures(MatchType::Matches, Comparator::Ascii, "caf?", "café"), None);
    assert_eq!(
        captures(MatchType::Matches, Comparator::Unicode, "CAF?*", "café!"),
        Some(vec!["café!".into(), "é".into(), "!".into()])
    );
    assert!(captures(MatchType::Matches, Comparator::Unicode, "*É*", "xéy").is_some());
}

/// RFC 5228 §2.7.3: the default comparator folds only US-ASCII letters.
#[test]
fn comparators_fold_case() {
    let check = |comparator: Comparator, key: &str, value: &str, expected: bool| {
        for match_type in [MatchType::Is, MatchType::Contains, MatchType::Matches] {
            assert_eq!(
                captures(match_type, comparator, key, value).is_some(),
                expected,
                "{match_type:?} {comparator:?} {key} {value}"
            );
        }
    };
    check(Comparator::Ascii, "Café", "CAFé", true);
    check(Comparator::Ascii, "É", "é", false);
    check(Comparator::Octet, "a", "A", false);
    check(Comparator::Unicode, "É", "é", true);
}

#[test]
fn contains_matches_across_chunks() {
    for before in 1000..1100 {
        let value = "x".repeat(before) + "NeeDle" + &"y".repeat(3000);
        let found = pattern(MatchType::Contains, Comparator::Ascii, "nEEdle");
        assert!(found.matches(Comparator::Ascii, value.as_bytes(), None));
    }
    let long = "ab".repeat(2000);
    let found = pattern(MatchType::Contains, Comparator::Ascii, &long);
    assert!(found.matches(Comparator::Ascii, ("x".to_owned() + &long).as_bytes(), None));
    assert!(!found.matches(Comparator::Ascii, "ab".repeat(1999).as_bytes(), None));
}

/// RFC 4790 §9.1.1
#[test]
fn numbers_are_compared_by_their_digits() {
    let order = |left: &str, right: &str| Comparator::Numeric.order(left.as_bytes(), right.as_bytes());
    assert!(order("10 points", "9").is_gt());
    assert!(order("007", "7").is_eq());
    assert!(order("99999999999999999999999", "x").is_lt());
    assert!(order("", "x").is_eq());
    assert!(order("0", "").is_lt());
}

#[test]
fn posix_and_pcre_syntax_is_accepted() {
    let check = |key: &str, value: &str, expected: Option<&[&str]>| {
        let found = captures(MatchType::Regex, Comparator::Ascii, key, value);
        let found = found.as_ref().map(|found| found.iter().map(String::as_str).collect::<Vec<_>>());
        assert_eq!(found.as_deref(), expected, "{key} {value}");
    };
    check("me(\\+.*)?@company\\.com", "ME+x@company.com", Some(&["ME+x@company.com", "+x"]));
    check("^[[:digit:]]+$", "123", Some(&["123"]));
    check("[]a[]+", "x[a]", Some(&["[a]"]));
    check("a{2}b{", "aab{", Some(&["aab{"]));
    check("[a&&b]+", "&&", Some(&["&&"]));
    check("(?:a|b)\\s\\d", "b 1", Some(&["b 1"]));
    check("(x)?y", "y", Some(&["y", ""]));
    assert_eq!(captures(MatchType::Regex, Comparator::Octet, "^[^[:lower:]]+$", "Ab"), None);
}

/// POSIX.1 §9.3.5, §9.4.4
#[test]
fn regular_expressions_follow_posix_and_keep_pcre_escapes() {
    let cases = [
        ("Hello.*Total", "Hello\r\nTotal", "Hello\r\nTotal"),
        (r"[^\]+", r"ab\c", "ab"),
        (r"[^\]+\\[c]", r"ab\c", r"ab\c"),
        (r"[\/]+", r"a\/", r"\/"),
        (r"[\\d]+", r"1\d", r"\d"),
        (r"[^\]]+", r"a\b]", r"a\b"),
        (r"[\]\[]+", "a[]", "[]"),
        (r"[\w\-]+", "a-1 b", "a-1"),
        (r"[\(-\)]+", r"A1\()", "()"),
        (r"[!-\/]+", "A1!/", "!/"),
        (r"[\w-.]+", " a-b.c", "a-b.c"),
        (r"\p{Cyrillic}+\x{44f}", "aбя", "бя"),
        ("[+--]+", "a+,-.", "+,-"),
        ("[--/]+", "a-./", "-./"),
        ("[a-]+", "b-a", "-a"),
        ("[[=a=][.-.][.].]]+", "ba-]", "a-]"),
        ("ba{,2}", "baaa", "baa"),
    ];
    for (key, value, expected) in cases {
        let found = captures(MatchType::Regex, Comparator::Octet, key, value);
        assert_eq!(found, Some(vec![expected.to_owned()]), "{key}");
    }
}

#[test]
fn backtracking_features_are_rejected() {
    let check = |key: &str, part: &str| {
        let error =
            Pattern::new(MatchType::Regex, Comparator::Ascii, key.as_bytes(), &mut (1 << 18)).unwrap_err();
        assert!(error.contains(part) && error.ends_with('.'), "{error}");
    };
    check("(?=a)", "Lookahead");
    check("(?<!a)b", "Lookbehind");
    check("(a)\\1", "Backreferences");
    check("a*+", "Possessive");
    check("[[.space.]]", "Exactly one character");
    check("[a", "Unclosed");
    check("(a", "unclosed group");
    check("a\\", "backslash");
    check("((a{1,500}){1,500}){1,500}", "too large");
}

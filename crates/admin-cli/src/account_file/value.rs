//! Null values, booleans and numbers as databases and spreadsheets export them.

const NULL: [&str; 5] = ["NULL", "\\N", "(null)", "<null>", "[NULL]"];
/// Spreadsheets write booleans in the user's language, and MySQL writes a BIT column as a byte.
const TRUE: &str = "t true y yes on \u{1} wahr vrai verdadero vero verdadeiro waar sant sann sand \
                    tosi prawda pravda igaz истина ja oui sí";
const FALSE: &str = "f false n no off \0 \\0 falsch faux falso onwaar falskt usann falsk \
                     epätosi fałsz nepravda hamis ложь nein non";

/// Returns the empty string for SQL's NULL.
pub(super) fn unless_null(text: &str) -> &str {
    if NULL.contains(&text) || text == "null" { "" } else { text }
}

pub(super) fn boolean(text: &str) -> Option<bool> {
    let text = text.to_lowercase();
    let is_among = |words: &str| words.split(' ').any(|word| word == text);
    // Microsoft Access writes true as -1.
    match decimal(text.trim_prefix('-')) {
        Some((0, _)) => Some(false),
        Some((numerator, denominator)) => (numerator == denominator).then_some(true),
        None if is_among(TRUE) => Some(true),
        None => is_among(FALSE).then_some(false),
    }
}

/// Parses a number with a decimal point or comma and optional digit groups into a numerator and a denominator.
/// Rejects `1,024` and `1.024`, whose value depends on the locale.
pub(super) fn decimal(text: &str) -> Option<(u128, u128)> {
    let mut marks = text.chars().rev().filter(|c| matches!(c, '.' | ','));
    let mark = marks.next().filter(|mark| text.matches(*mark).count() == 1);
    let (whole, fraction) = mark.and_then(|mark| text.split_once(mark)).unwrap_or((text, ""));
    if fraction.len() == 3 && whole.len() <= 3 && whole != "0" {
        return None;
    }
    let groups: Vec<&str> = whole.split(['.', ',', ' ', '\'', '’', '\u{a0}', '\u{202f}']).collect();
    if groups.iter().skip(1).any(|group| group.len() != 3) {
        return None;
    }
    let denominator = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    Some(((groups.concat() + fraction).parse().ok()?, denominator))
}

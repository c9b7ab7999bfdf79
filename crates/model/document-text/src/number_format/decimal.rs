//! Shows amounts, percentages, and masks such as `000-0000`.

use super::section::{Section, Token};

/// Returns the number with English separators, and then as `1.234,50` and `1 234,50`. Returns nothing for an unsupported format.
pub(super) fn notations(section: &Section, value: f64) -> Vec<String> {
    if section.tokens.contains(&Token::Unsupported) {
        return Vec::new();
    }
    // A fraction is searched as its value.
    let tokens: &[Token] =
        if section.tokens.contains(&Token::Symbol('/')) { &[Token::General] } else { &section.tokens };
    let shown = show(tokens, value);
    // Measurements are too many to be written three times, and nobody searches for them.
    let decimals = shown.split('.').skip(1).map(|after| after.bytes().take_while(u8::is_ascii_digit).count());
    if !matches!(decimals.max(), None | Some(..=2)) {
        return vec![shown];
    }
    let [dotted, spaced] = [".", " "].map(|separator| {
        shown.split('.').map(|part| part.replace(',', separator)).collect::<Vec<_>>().join(",")
    });
    vec![shown, dotted, spaced]
}

fn show(tokens: &[Token], value: f64) -> String {
    let point = tokens.iter().position(|token| *token == Token::Symbol('.')).unwrap_or(tokens.len());
    let (before, after) = tokens.split_at(point);
    let mut scaled = value.abs();
    let mut is_grouped = false;
    for (position, token) in tokens.iter().enumerate() {
        match token {
            Token::Symbol(',') if tokens.get(position + 1).is_some_and(is_digit) => is_grouped = true,
            Token::Symbol(',') => scaled /= 1000.0,
            Token::Symbol('%') => scaled *= 100.0,
            Token::Digit { .. } if position > point => scaled *= 10.0,
            _ => {}
        }
    }
    let decimals = after.iter().filter(|token| is_digit(token)).count();
    let rounded = without_noise(scaled).round().to_string();
    let digits = "0".repeat(decimals.saturating_sub(rounded.len())) + &rounded;
    let (whole, fraction) = digits.split_at(digits.len() - decimals);
    let whole = whole.trim_start_matches('0');
    let mut fraction = fraction.trim_end_matches('0').chars();

    let mut shown = String::from(if value < 0.0 { "-" } else { "" });
    let mut placeholders = before.iter().filter(|token| is_digit(token)).count();
    // The first placeholder also takes the digits for which there is none.
    let mut places_left = placeholders.max(whole.len());
    for (position, token) in tokens.iter().enumerate() {
        match *token {
            Token::Digit { is_required } if position < point => {
                placeholders -= 1;
                for place in (placeholders..places_left).rev() {
                    match whole.chars().nth_back(place) {
                        Some(digit) => shown.push(digit),
                        None if is_required => shown.push('0'),
                        None => continue,
                    }
                    if is_grouped && place > 0 && place.is_multiple_of(3) {
                        shown.push(',');
                    }
                }
                places_left = placeholders;
            }
            Token::Digit { is_required: true } => shown.push(fraction.next().unwrap_or('0')),
            Token::Digit { is_required: false } => shown.extend(fraction.next()),
            Token::Symbol('.') if position == point && places_left > 0 => shown.extend([whole, "."]),
            Token::Literal(character) | Token::Symbol(character @ ('.' | '%')) => shown.push(character),
            Token::General => shown.push_str(&without_noise(value.abs()).to_string()),
            Token::Symbol(_) | Token::Field(..) | Token::Elapsed(..) | Token::AmPm | Token::Unsupported => {}
        }
    }
    shown
}

fn is_digit(token: &Token) -> bool {
    matches!(token, Token::Digit { .. })
}

/// Rounds to Excel's 15 significant digits, so that 2.675 is shown as 2.68 although its binary value is smaller.
fn without_noise(value: f64) -> f64 {
    if value.fract() == 0.0 { value } else { format!("{value:.14e}").parse().unwrap_or(value) }
}

//! Shows dates, times and durations.

use std::time::Duration;

use jiff::civil::DateTime;
use pure_rust_locales::{Locale, locale_match};

use super::SECONDS_PER_DAY;
use super::section::{Section, Token};

/// Returns the date as it is shown, then with the separators of other regions, and in ISO 8601. Returns nothing for one out of range.
pub(super) fn notations(section: &Section, days: f64, epoch: DateTime) -> Vec<String> {
    let tokens = &section.tokens;
    // Excel rounds to seconds, or to the decimals that it shows, and cuts off the rest.
    let decimals = tokens.iter().filter(|token| matches!(token, Token::Digit { .. }));
    let half_unit = decimals.fold(0.5, |unit, _| unit / 10.0);
    let Ok(elapsed) = Duration::try_from_secs_f64(days * SECONDS_PER_DAY + half_unit) else {
        return Vec::new();
    };
    let Ok(moment) = epoch.checked_add(elapsed) else {
        return Vec::new();
    };
    if tokens.contains(&Token::Unsupported) {
        return vec![moment.strftime("%Y-%m-%d %H:%M:%S").to_string()];
    }
    let mut notations = vec![show(section, moment, elapsed, '/')];
    // A slash stands for the region's separator. Regions that use another one write the day first.
    if tokens.contains(&Token::Symbol('/')) && letters(tokens).next() == Some('d') {
        notations.extend(['.', '-'].map(|separator| show(section, moment, elapsed, separator)));
    }
    if letters(tokens).any(|letter| letter == 'd' || letter == 'y') {
        notations.push(moment.date().to_string());
    }
    notations
}

fn show(section: &Section, moment: DateTime, elapsed: Duration, separator: char) -> String {
    let tokens = &section.tokens;
    let milliseconds = format!("{:03}", moment.millisecond());
    let mut decimals = milliseconds.chars();
    let mut shown = String::new();
    for (position, token) in tokens.iter().enumerate() {
        match *token {
            Token::Field('m', width @ ..=2) if is_minute(tokens, position) => {
                shown.push_str(&format!("{:0width$}", moment.minute()));
            }
            Token::Field(letter @ ('m' | 'd'), width @ 3..) => {
                shown.push_str(name(section, letter, width, moment));
            }
            Token::Field(letter, width) => {
                let (number, width) = match letter {
                    'y' if width <= 2 => (moment.year() % 100, 2),
                    'y' => (moment.year(), 4),
                    'm' => (moment.month().into(), width),
                    'd' => (moment.day().into(), width),
                    'h' if tokens.contains(&Token::AmPm) => (((moment.hour() + 11) % 12 + 1).into(), width),
                    'h' => (moment.hour().into(), width),
                    _ => (moment.second().into(), width),
                };
                shown.push_str(&format!("{number:0width$}", width = width.min(4)));
            }
            Token::Elapsed(letter, width) => {
                let unit = match letter {
                    'h' => 3600,
                    'm' => 60,
                    _ => 1,
                };
                shown.push_str(&format!("{:0width$}", elapsed.as_secs() / unit));
            }
            Token::AmPm => shown.push_str(if moment.hour() < 12 { "AM" } else { "PM" }),
            Token::Digit { .. } => shown.extend(decimals.next()),
            Token::Symbol('/') => shown.push(separator),
            Token::Literal(character) | Token::Symbol(character) => shown.push(character),
            Token::General | Token::Unsupported => {}
        }
    }
    shown
}

fn letters(tokens: &[Token]) -> impl DoubleEndedIterator<Item = char> {
    tokens.iter().filter_map(|token| match token {
        Token::Field(letter, _) | Token::Elapsed(letter, _) => Some(*letter),
        _ => None,
    })
}

/// An `m` is the month, unless it follows an hour or precedes a second.
fn is_minute(tokens: &[Token], position: usize) -> bool {
    letters(&tokens[..position]).next_back() == Some('h')
        || letters(&tokens[position + 1..]).next() == Some('s')
}

/// Returns the name of the month or the weekday. Three letters ask for its abbreviation.
fn name(section: &Section, letter: char, width: usize, moment: DateTime) -> &'static str {
    let locale = locale_of(&section.language);
    let names = match (letter, width) {
        ('d', 3) => locale_match!(locale => LC_TIME::ABDAY),
        ('d', _) => locale_match!(locale => LC_TIME::DAY),
        (_, 3) => locale_match!(locale => LC_TIME::ABMON),
        // Slavic languages and Greek have another form for a month without a day.
        _ => match locale_match!(locale => LC_TIME::ALT_MON) {
            Some(names) if letters(&section.tokens).all(|letter| letter != 'd') => names,
            _ => locale_match!(locale => LC_TIME::MON),
        },
    };
    let position = if letter == 'd' { moment.weekday().to_sunday_zero_offset() } else { moment.month() - 1 };
    names.get(usize::from(position.unsigned_abs())).map_or("", |name| name.trim())
}

/// Returns the locale of a language ID (MS-LCID §2.2) or tag, and English for an unknown one.
fn locale_of(language: &str) -> Locale {
    let Ok(id) = u32::from_str_radix(language, 16) else {
        return Locale::try_from(language.replace('-', "_").as_str()).unwrap_or(Locale::en_US);
    };
    // The higher bits name the country, the calendar and the digits.
    match id & 0x3ff {
        0x02 => Locale::bg_BG,
        0x03 => Locale::ca_ES,
        0x05 => Locale::cs_CZ,
        0x06 => Locale::da_DK,
        0x07 if id & 0xffff == 0xc07 => Locale::de_AT,
        0x07 => Locale::de_DE,
        0x08 => Locale::el_GR,
        0x0a => Locale::es_ES,
        0x0b => Locale::fi_FI,
        0x0c => Locale::fr_FR,
        0x0d => Locale::he_IL,
        0x0e => Locale::hu_HU,
        0x10 => Locale::it_IT,
        0x13 => Locale::nl_NL,
        0x14 => Locale::nb_NO,
        0x15 => Locale::pl_PL,
        0x16 => Locale::pt_BR,
        0x18 => Locale::ro_RO,
        0x19 => Locale::ru_RU,
        0x1b => Locale::sk_SK,
        0x1d => Locale::sv_SE,
        0x1f => Locale::tr_TR,
        0x21 => Locale::id_ID,
        0x22 => Locale::uk_UA,
        0x24 => Locale::sl_SI,
        _ => Locale::en_US,
    }
}

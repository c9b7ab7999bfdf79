use jiff::civil::datetime;

use crate::number_format::NumberFormat;

/// Sunday, 15 March 2026, at 14:05:09.
const MOMENT: f64 = 46096.0 + (14.0 * 3600.0 + 5.0 * 60.0 + 9.0) / 86400.0;
const THIRD_OF_APRIL: f64 = 46115.0;
const FOURTH_OF_MARCH: f64 = 46085.0;

fn notations(id: u32, code: Option<&str>, value: f64) -> Vec<String> {
    NumberFormat::new(id, code.map(str::to_owned)).notations(value, datetime(1899, 12, 30, 0, 0, 0, 0))
}

fn check(cases: &[(&str, f64, &str)]) {
    for (code, value, expected) in cases {
        assert_eq!(notations(164, Some(*code), *value)[0].trim(), *expected, "{code}");
    }
}

#[test]
fn masks_keep_their_zeros_and_punctuation() {
    let phone = r"[<=9999999]###\-####;\(###\)\ ###\-####";
    check(&[
        ("00000", 1067.0, "01067"),
        ("00000", 1_234_567.0, "1234567"),
        ("000-0000", 600_042.0, "060-0042"),
        (phone, 5_550_123.0, "555-0123"),
        (phone, 2_125_550_123.0, "(212) 555-0123"),
        (r###"0#" "##" "##" "##" "##"###, 612_345_678.0, "06 12 34 56 78"),
        (r"00\.000\.000\/0000\-00", 1_234_567_000_189.0, "01.234.567/0001-89"),
        (r#""INV-"0000"#, 42.0, "INV-0042"),
        (r#""No. "General"#, 42.0, "No. 42"),
    ]);
}

#[test]
fn amounts_are_rounded_and_signed_as_in_excel() {
    let accounting = r#"_("$"* #,##0.00_);_("$"* \(#,##0.00\);_("$"* "-"??_);_(@_)"#;
    check(&[
        (r"#,##0.00\ [$€-407]", 1_234_567.5, "1,234,567.50 €"),
        (accounting, 1234.5, "$1,234.50"),
        (accounting, -0.05, "$(0.05)"),
        (accounting, 0.0, "$-"),
        ("0.00;[Red]-0.00", -999.999, "-1000.00"),
        ("0.00;@", -2.675, "-2.68"),
        ("0.00_)[$€]", 12.5, "12.50 €"),
        ("0.0#", 12.5, "12.5"),
        (".00", 12.5, "12.50"),
        ("0.0%", 0.195, "19.5%"),
        (r#"#,##0,"k""#, 1_234_567.0, "1,235k"),
        ("0.00E+00", 12345.0, "1.23E+04"),
        ("# ?/?", 1.5, "1.5"),
        ("General", 0.1 + 0.7, "0.8"),
        ("@", 4_006_381_333_931.0, "4006381333931"),
    ]);
}

#[test]
fn dates_and_times_follow_their_code_and_language() {
    check(&[
        ("DD.MM.YYYY", MOMENT, "15.03.2026"),
        ("d-mmm-yy;@", MOMENT, "15-Mar-26"),
        ("hh:mm dd.mm.yy", MOMENT, "14:05 15.03.26"),
        (r"[$-F800]dddd\,\ mmmm\ dd\,\ yyyy", THIRD_OF_APRIL, "Friday, April 3, 2026"),
        ("h.mm", MOMENT, "14.05"),
        (r"[$-409]h:mm:ss\ AM/PM", MOMENT, "2:05:09 PM"),
        ("h:mm AM/PM", 0.0, "12:00 AM"),
        ("hh:mm", 0.354_166_666, "08:30"),
        ("mm:ss.0", 61.26 / 86400.0, "01:01.3"),
        ("[h]:mm", 1.5625, "37:30"),
        (r"[$-40C]dddd\ d\ mmmm\ yyyy;@", MOMENT, "dimanche 15 mars 2026"),
        (r"[$-de-DE]d\.\ mmmm\ yyyy", MOMENT, "15. März 2026"),
        ("[$-415]d mmmm yyyy", MOMENT, "15 marca 2026"),
        ("[$-415]mmmm yyyy", MOMENT, "marzec 2026"),
        (r#"[$-411]ggge"年"m"月"d"日""#, MOMENT, "2026-03-15 14:05:09"),
    ]);
}

#[test]
fn regional_formats_have_the_common_notations() {
    assert_eq!(notations(4, None, 1234.5), ["1,234.50", "1.234,50", "1 234,50"]);
    assert_eq!(notations(0, None, 1.234), ["1.234"]);
    assert_eq!(
        notations(14, None, THIRD_OF_APRIL),
        ["2026-04-03", "03/04/2026", "03.04.2026", "03-04-2026", "4/3/2026", "2026/04/03"]
    );
    assert!(notations(22, None, MOMENT).contains(&"15.03.2026 14:05".to_owned()));
    assert!(notations(164, Some(r"[$-407]d/\ mmmm\ yyyy"), MOMENT).contains(&"15. März 2026".to_owned()));
    assert_eq!(notations(164, Some(r"[$-F400]h:mm:ss\ AM/PM"), MOMENT), ["2:05:09 PM", "14:05:09"]);
}

#[test]
fn date_is_not_found_with_day_and_month_swapped() {
    assert!(!notations(14, None, FOURTH_OF_MARCH).join(" ").contains("03/04/2026"));
    assert_eq!(notations(164, Some("mm/dd/yyyy"), FOURTH_OF_MARCH), ["03/04/2026", "2026-03-04"]);
}

#[test]
fn every_short_code_yields_a_notation() {
    let pieces = ["", "0", "#", ".", ",", "%", ";", "[", "]", "<1", "$-", "\"", "\\", "m", "s", "a", "é"];
    for first in pieces {
        for second in pieces {
            for third in pieces {
                let code = [first, second, third].concat();
                for value in [0.0, -0.5, MOMENT, 1e20, f64::INFINITY, f64::NAN] {
                    assert!(!notations(164, Some(&code), value).is_empty(), "{code}");
                }
            }
        }
    }
}

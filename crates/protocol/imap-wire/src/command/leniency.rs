//! Grammar violations that the parser tolerates.

/// A grammar violation that real clients commit. It is accepted and counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Leniency {
    /// Spaces before the end of the line or before a closing parenthesis, or after an opening one.
    StraySpace,
    /// More than one space between arguments.
    RepeatedSpace,
    /// Bytes above 127 in a quoted string before UTF8=ACCEPT was enabled, or in a search without CHARSET.
    EightBit,
    /// A mailbox name in UTF-8 before UTF8=ACCEPT was enabled.
    Utf8MailboxName,
    /// A backslash before a character that needs no escaping.
    NeedlessEscape,
    /// A trailing hierarchy delimiter outside CREATE.
    TrailingDelimiter,
    /// A single-digit day without its leading space in a date-time.
    UnpaddedDay,
    /// A FETCH macro inside a list of items.
    MacroInList,
    /// `\Recent` among flags to store, which is dropped.
    RecentFlag,
    /// Any other flag that cannot be stored, which is dropped: another server's system flag, or an invalid keyword.
    UnknownFlag,
    /// `CHANGEDSINCE 0`, which asks for everything (Apple Mail).
    ZeroModSeq,
    /// SORT or THREAD without a charset, after UTF8=ACCEPT was enabled (Horde).
    MissingCharset,
}

impl Leniency {
    /// Every leniency.
    pub const ALL: [Self; 12] = [
        Self::StraySpace,
        Self::RepeatedSpace,
        Self::EightBit,
        Self::Utf8MailboxName,
        Self::NeedlessEscape,
        Self::TrailingDelimiter,
        Self::UnpaddedDay,
        Self::MacroInList,
        Self::RecentFlag,
        Self::UnknownFlag,
        Self::ZeroModSeq,
        Self::MissingCharset,
    ];

    /// Returns the metric label.
    pub fn label(self) -> &'static str {
        match self {
            Self::StraySpace => "stray_space",
            Self::RepeatedSpace => "repeated_space",
            Self::EightBit => "eight_bit",
            Self::Utf8MailboxName => "utf8_mailbox_name",
            Self::NeedlessEscape => "needless_escape",
            Self::TrailingDelimiter => "trailing_delimiter",
            Self::UnpaddedDay => "unpadded_day",
            Self::MacroInList => "macro_in_list",
            Self::RecentFlag => "recent_flag",
            Self::UnknownFlag => "unknown_flag",
            Self::ZeroModSeq => "zero_mod_seq",
            Self::MissingCharset => "missing_charset",
        }
    }

    fn bit(self) -> u16 {
        1 << (self as u16)
    }
}

/// A set of leniencies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Leniencies(u16);

impl Leniencies {
    /// Returns the set with `leniency` added.
    #[must_use]
    pub fn with(self, leniency: Leniency) -> Self {
        Self(self.0 | leniency.bit())
    }

    /// Returns whether `leniency` is in the set.
    pub fn has(self, leniency: Leniency) -> bool {
        self.0 & leniency.bit() != 0
    }

    /// Returns the leniencies in the set.
    pub fn iter(self) -> impl Iterator<Item = Leniency> {
        Leniency::ALL.into_iter().filter(move |leniency| self.has(*leniency))
    }

    /// Returns whether the command conformed to the grammar.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_leniency_has_a_distinct_bit() {
        for leniency in Leniency::ALL {
            assert_eq!(Leniencies::default().with(leniency).iter().collect::<Vec<_>>(), [leniency]);
        }
        let all = Leniency::ALL.into_iter().fold(Leniencies::default(), Leniencies::with);
        assert_eq!(all.iter().count(), Leniency::ALL.len());
    }
}

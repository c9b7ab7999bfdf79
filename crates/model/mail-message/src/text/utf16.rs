//! UTF-16 (RFC 2781).

const BYTE_ORDER_MARK: u16 = 0xfeff;

/// How many bytes are examined to guess the byte order of a text without a byte order mark.
const SAMPLE_BYTES: usize = 64;

/// Combines code units into characters.
#[derive(Default)]
pub(super) struct CodeUnits {
    high_surrogate: Option<u16>,
}

impl CodeUnits {
    pub(super) fn push(&mut self, unit: u16, out: &mut String) {
        let is_high = (0xd800..0xdc00).contains(&unit);
        let units = [self.high_surrogate.take(), (!is_high).then_some(unit)];
        self.high_surrogate = is_high.then_some(unit);
        let characters = char::decode_utf16(units.into_iter().flatten());
        out.extend(characters.map(|character| character.unwrap_or(char::REPLACEMENT_CHARACTER)));
    }

    pub(super) fn is_complete(&self) -> bool {
        self.high_surrogate.is_none()
    }

    pub(super) fn finish(&mut self, out: &mut String) {
        out.extend(self.high_surrogate.take().map(|_| char::REPLACEMENT_CHARACTER));
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ByteOrder {
    Big,
    Little,
}

impl ByteOrder {
    fn unit(self, pair: [u8; 2]) -> u16 {
        match self {
            Self::Big => u16::from_be_bytes(pair),
            Self::Little => u16::from_le_bytes(pair),
        }
    }

    /// RFC 2781 §4.3 says big-endian, but Windows programs send little-endian without a mark. The order wins in which
    /// more of the sample falls into commonly used blocks.
    fn guess(sample: &[u8]) -> Self {
        let score = |order: Self| -> u32 {
            let weight = |pair: &[u8; 2]| match order.unit(*pair) {
                0x0000..=0x00ff => 4,
                0x0100..=0x06ff | 0x0900..=0x0e7f | 0x3000..=0x30ff => 3,
                0x4e00..=0x9fff | 0xac00..=0xd7a3 => 1,
                _ => 0,
            };
            sample.as_chunks().0.iter().map(weight).sum()
        };
        if score(Self::Little) > score(Self::Big) { Self::Little } else { Self::Big }
    }
}

/// Decodes UTF-16. A byte order mark is honoured anywhere, because each encoded word and each section of a parameter has its
/// own.
pub(super) struct Utf16 {
    order: Option<ByteOrder>,
    /// Half a code unit, or the sample while the order is unknown.
    pending: Vec<u8>,
    units: CodeUnits,
}

impl Utf16 {
    pub(super) fn new(order: Option<ByteOrder>) -> Self {
        Self { order, pending: Vec::new(), units: CodeUnits::default() }
    }

    pub(super) fn push(&mut self, byte: u8, out: &mut String) {
        self.pending.push(byte);
        if self.order.is_some() || self.pending.len() == SAMPLE_BYTES {
            self.drain(out);
        }
    }

    pub(super) fn finish(&mut self, out: &mut String) {
        self.drain(out);
        self.units.finish(out);
        out.extend(self.pending.pop().map(|_| char::REPLACEMENT_CHARACTER));
    }

    fn drain(&mut self, out: &mut String) {
        let mut order = self.order.unwrap_or_else(|| ByteOrder::guess(&self.pending));
        let (pairs, _) = self.pending.as_chunks();
        for pair in pairs {
            if ByteOrder::Big.unit(*pair) == BYTE_ORDER_MARK {
                order = ByteOrder::Big;
            } else if ByteOrder::Little.unit(*pair) == BYTE_ORDER_MARK {
                order = ByteOrder::Little;
            } else {
                self.units.push(order.unit(*pair), out);
            }
        }
        self.pending.drain(..2 * pairs.len());
        self.order = Some(order);
    }
}

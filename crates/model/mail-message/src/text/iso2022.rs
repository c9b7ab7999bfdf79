//! The 7-bit encodings of Japanese, Korean and Chinese: ISO-2022-JP (RFC 1468) with its extensions, ISO-2022-KR
//! (RFC 1557), ISO-2022-CN (RFC 1922) and HZ (RFC 1843).
//!
//! `encoding_rs` supports only the first, and by the rules of the web, where two escape sequences in a row are an error. Mail
//! has them wherever two encoded words or two pieces of a body were concatenated. The decoders here track the shift state
//! and leave the character tables to `encoding_rs`, through the EUC form of each set.

use encoding_rs::{EUC_JP, EUC_KR, Encoding, GBK, ISO_8859_7, WINDOWS_1252};

const ESCAPE: u8 = 0x1b;
const SHIFT_OUT: u8 = 0x0e;
const SHIFT_IN: u8 = 0x0f;

/// The longest escape sequence, without ESC.
const ESCAPE_BYTES_MAX: usize = 3;

/// A graphic character set.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum GraphicSet {
    Ascii,
    JisRoman,
    JisKatakana,
    JisX0208,
    JisX0212,
    Gb2312,
    KsX1001,
    Latin1,
    Greek,
    /// A two-byte set for which there is no table here, such as CNS 11643.
    Unsupported,
}

impl GraphicSet {
    fn is_double_byte(self) -> bool {
        match self {
            Self::JisX0208 | Self::JisX0212 | Self::Gb2312 | Self::KsX1001 | Self::Unsupported => true,
            Self::Ascii | Self::JisRoman | Self::JisKatakana | Self::Latin1 | Self::Greek => false,
        }
    }

    /// Appends the character with this code. `lead` is ignored in a single-byte set.
    fn decode(self, lead: u8, last: u8, out: &mut String) {
        let high = lead | 0x80;
        let low = last | 0x80;
        match self {
            Self::JisRoman if last == b'\\' => out.push('\u{a5}'),
            Self::JisRoman if last == b'~' => out.push('\u{203e}'),
            Self::Ascii | Self::JisRoman => out.push(char::from(last)),
            Self::JisKatakana => look_up(EUC_JP, &[0x8e, low], out),
            Self::JisX0208 => look_up(EUC_JP, &[high, low], out),
            Self::JisX0212 => look_up(EUC_JP, &[0x8f, high, low], out),
            Self::Gb2312 => look_up(GBK, &[high, low], out),
            Self::KsX1001 => look_up(EUC_KR, &[high, low], out),
            Self::Latin1 => look_up(WINDOWS_1252, &[low], out),
            Self::Greek => look_up(ISO_8859_7, &[low], out),
            Self::Unsupported => out.push(char::REPLACEMENT_CHARACTER),
        }
    }
}

fn look_up(encoding: &'static Encoding, code: &[u8], out: &mut String) {
    let mut buffer = [0; 16];
    let mut decoder = encoding.new_decoder_without_bom_handling();
    let (_, _, written, _) = decoder.decode_to_utf8(code, &mut buffer, true);
    out.push_str(&String::from_utf8_lossy(buffer.get(..written).unwrap_or_default()));
}

/// Decodes any ISO-2022 encoding of mail.
pub(super) struct Iso2022 {
    g0: GraphicSet,
    g1: GraphicSet,
    g2: GraphicSet,
    is_shifted_out: bool,
    /// The set of the next character alone.
    single_shift: Option<GraphicSet>,
    /// The bytes so far of an unfinished escape sequence.
    escape: Option<Vec<u8>>,
    lead: Option<u8>,
}

impl Iso2022 {
    /// Returns a decoder in which SO selects `g1` until another set is designated: encoded words often omit the designation.
    pub(super) fn new(g1: GraphicSet) -> Self {
        Self {
            g0: GraphicSet::Ascii,
            g1,
            g2: GraphicSet::Unsupported,
            is_shifted_out: false,
            single_shift: None,
            escape: None,
            lead: None,
        }
    }

    pub(super) fn push(&mut self, byte: u8, out: &mut String) {
        if let Some(mut escape) = self.escape.take() {
            escape.push(byte);
            match byte {
                0x20..=0x2f if escape.len() < ESCAPE_BYTES_MAX => return self.escape = Some(escape),
                0x30..=0x7e => return self.designate(&escape, out),
                _ => out.push(char::REPLACEMENT_CHARACTER),
            }
        }
        if byte.is_ascii_graphic() {
            return self.graphic(byte, out);
        }
        self.finish(out);
        match byte {
            ESCAPE => self.escape = Some(Vec::new()),
            SHIFT_OUT | SHIFT_IN => self.is_shifted_out = byte == SHIFT_OUT,
            0x80.. => out.push(char::REPLACEMENT_CHARACTER),
            _ => {
                self.is_shifted_out &= byte != b'\n';
                out.push(char::from(byte));
            }
        }
    }

    /// Marks a truncated character.
    pub(super) fn finish(&mut self, out: &mut String) {
        out.extend(self.lead.take().map(|_| char::REPLACEMENT_CHARACTER));
    }

    fn graphic(&mut self, byte: u8, out: &mut String) {
        let invoked = if self.is_shifted_out { self.g1 } else { self.g0 };
        let set = self.single_shift.unwrap_or(invoked);
        match self.lead.take() {
            None if set.is_double_byte() => self.lead = Some(byte),
            lead => {
                self.single_shift = None;
                set.decode(lead.unwrap_or_default(), byte, out);
            }
        }
    }

    fn designate(&mut self, escape: &[u8], out: &mut String) {
        match escape {
            b"(B" => self.g0 = GraphicSet::Ascii,
            b"(J" | b"(H" => self.g0 = GraphicSet::JisRoman,
            b"(I" => self.g0 = GraphicSet::JisKatakana,
            [b'$', set] | [b'$', b'(', set] => self.g0 = double_byte_set(*set),
            [b'$', b')', set] => self.g1 = double_byte_set(*set),
            [b'$', b'*', set] => self.g2 = double_byte_set(*set),
            b".A" => self.g2 = GraphicSet::Latin1,
            b".F" => self.g2 = GraphicSet::Greek,
            b"N" => self.single_shift = Some(self.g2),
            b"O" => self.single_shift = Some(GraphicSet::Unsupported),
            // G3 holds only planes of CNS 11643, and the other announces the 1990 revision of JIS X 0208.
            [b'$', b'+', _] | b"&@" => {}
            _ => out.push(char::REPLACEMENT_CHARACTER),
        }
    }
}

/// Returns the set that the final byte of an escape sequence designates.
fn double_byte_set(last: u8) -> GraphicSet {
    match last {
        // Plane 1 of JIS X 0213 is a superset of JIS X 0208.
        b'@' | b'B' | b'O' | b'Q' => GraphicSet::JisX0208,
        b'A' | b'E' => GraphicSet::Gb2312,
        b'C' => GraphicSet::KsX1001,
        b'D' => GraphicSet::JisX0212,
        _ => GraphicSet::Unsupported,
    }
}

/// Decodes HZ: GB 2312 between `~{` and `~}` (RFC 1843 §2).
#[derive(Default)]
pub(super) struct Hz {
    is_chinese: bool,
    /// A tilde, or the first byte of a character.
    lead: Option<u8>,
}

impl Hz {
    pub(super) fn push(&mut self, byte: u8, out: &mut String) {
        match (self.lead.take(), byte) {
            (Some(b'~'), b'{' | b'}') => self.is_chinese = byte == b'{',
            (Some(b'~'), b'~') => out.push('~'),
            // A tilde at the end of a line joins it to the next.
            (Some(b'~'), b'\r') => self.lead = Some(b'~'),
            (Some(b'~'), b'\n') => {}
            (Some(lead), 0x21..=0x7e) if self.is_chinese => GraphicSet::Gb2312.decode(lead, byte, out),
            (Some(lead), _) => {
                out.push(if lead == b'~' { '~' } else { char::REPLACEMENT_CHARACTER });
                self.push(byte, out);
            }
            (None, 0x21..=0x7e) if self.is_chinese || byte == b'~' => self.lead = Some(byte),
            (None, 0x80..) => out.push(char::REPLACEMENT_CHARACTER),
            (None, _) => {
                self.is_chinese &= byte != b'\n';
                out.push(char::from(byte));
            }
        }
    }

    /// Marks a truncated character.
    pub(super) fn finish(&mut self, out: &mut String) {
        out.extend(self.lead.take().map(|_| char::REPLACEMENT_CHARACTER));
    }
}

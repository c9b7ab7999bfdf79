//! Stores the base64 in a chunk decoded, which is smaller than zstd makes it and several times faster to unpack.
//!
//! A *run* is a sequence of equally long, unpadded base64 lines that end in CRLF. Everything else is *text*, so no MIME is parsed
//! and any bytes come back unchanged. Integers are little-endian.
//!
//! ```text
//! chunk    tag u8 | runs u16 | for each run: bytes of text before it u16, line width u16, lines u16 | text section | data section
//! section  1 if compressed with zstd u8 | length u32 | bytes
//! ```

use std::borrow::Cow;
use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::NO_PAD;
use bytes::Buf;

use super::zstd;

/// The first byte of such a chunk. A zstd frame starts with 0x28.
pub(super) const TAG: u8 = 1;

const CRLF: &[u8] = b"\r\n";
/// Shorter lines are too often words.
const WIDTH_MIN: usize = 32;
/// Lines that are decoded or encoded in one call. It bounds the work that an invalid line wastes.
const BLOCK_LINES: usize = 64;
/// The runs must cover the chunk's length divided by this.
const SHARE_DIVISOR: usize = 8;

#[cfg(any(target_arch = "x86_64", all(target_arch = "aarch64", target_feature = "neon")))]
static CODEC: LazyLock<base64::engine::Simd> = LazyLock::new(|| base64::engine::Simd::standard(NO_PAD));
#[cfg(not(any(target_arch = "x86_64", all(target_arch = "aarch64", target_feature = "neon"))))]
static CODEC: LazyLock<base64::engine::GeneralPurpose> =
    LazyLock::new(|| base64::engine::GeneralPurpose::new(&base64::alphabet::STANDARD, NO_PAD));

struct Run {
    text_before: usize,
    width: usize,
    lines: usize,
}

#[derive(Default)]
struct Parts<'a> {
    runs: Vec<Run>,
    text: Cow<'a, [u8]>,
    data: Cow<'a, [u8]>,
}

/// Packs a chunk; `None` if it has little base64. The result is checked by encoding it again.
pub(super) fn pack(raw: &[u8]) -> Option<Vec<u8>> {
    let parts = Parts::of(raw)?;
    if parts.join(raw.len())? != raw {
        return None;
    }
    let mut packed = Vec::with_capacity(raw.len());
    packed.push(TAG);
    let runs = parts.runs.iter().flat_map(|run| [run.text_before, run.width, run.lines]);
    for number in std::iter::once(parts.runs.len()).chain(runs) {
        packed.extend(u16::try_from(number).ok()?.to_le_bytes());
    }
    for (section, may_shrink) in [(&parts.text, true), (&parts.data, is_uneven(&parts.data))] {
        let compressed =
            (may_shrink && section.len() >= SAMPLE_BYTES).then(|| zstd::compress(section)).flatten();
        let bytes = compressed.as_deref().unwrap_or(section);
        packed.push(u8::from(compressed.is_some()));
        packed.extend(u32::try_from(bytes.len()).ok()?.to_le_bytes());
        packed.extend_from_slice(bytes);
    }
    Some(packed)
}

/// Unpacks a chunk without its tag; `None` if it is corrupt or holds more than `bytes_max`.
pub(super) fn unpack(mut packed: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
    let mut number = || packed.try_get_u16_le().ok().map(usize::from);
    let runs =
        (0..number()?).map(|_| Some(Run { text_before: number()?, width: number()?, lines: number()? }));
    let parts = Parts {
        runs: runs.collect::<Option<_>>()?,
        text: section(&mut packed, bytes_max)?,
        data: section(&mut packed, bytes_max)?,
    };
    if packed.is_empty() { parts.join(bytes_max) } else { None }
}

fn section<'a>(packed: &mut &'a [u8], bytes_max: usize) -> Option<Cow<'a, [u8]>> {
    let is_compressed = packed.try_get_u8().ok()? == 1;
    let length = packed.try_get_u32_le().ok()?;
    let bytes = packed.split_off(..usize::try_from(length).ok()?)?;
    if is_compressed {
        zstd::decompress(bytes, bytes_max).map(Cow::Owned)
    } else {
        Some(Cow::Borrowed(bytes))
    }
}

impl Parts<'_> {
    /// Splits a chunk, in time linear in its length.
    fn of(raw: &[u8]) -> Option<Self> {
        let mut runs = Vec::new();
        let mut data = Vec::new();
        let mut block = Vec::new();
        let mut texts = Vec::new();
        let mut text_start = 0;
        let mut at = 0;
        while let Some(end) = memchr::memchr(b'\n', raw.get(at..)?) {
            let rest = raw.get(at..)?;
            let width = end.saturating_sub(1);
            let is_candidate =
                width >= WIDTH_MIN && width % 4 == 0 && rest.get(..width)?.iter().all(is_symbol);
            let lines = if is_candidate { decode_run(rest, width, &mut block, &mut data) } else { 0 };
            if lines == 0 {
                at += end + 1;
                continue;
            }
            texts.push(raw.get(text_start..at)?);
            let text_before = at - text_start;
            runs.push(Run { text_before, width, lines });
            at += lines * (width + CRLF.len());
            text_start = at;
        }
        texts.push(raw.get(text_start..)?);
        (data.len() * SHARE_DIVISOR >= raw.len()).then(|| Self {
            runs,
            text: texts.concat().into(),
            data: data.into(),
        })
    }

    /// Returns the original bytes; `None` if the parts do not fit together, or make more than `bytes_max`.
    fn join(&self, bytes_max: usize) -> Option<Vec<u8>> {
        let mut text = &*self.text;
        let mut data = &*self.data;
        let encoded = self.runs.iter().map(|run| run.lines.saturating_mul(run.width + CRLF.len()));
        let length = encoded.fold(text.len(), usize::saturating_add);
        if length > bytes_max || self.runs.iter().any(|run| run.width < WIDTH_MIN || run.width % 4 != 0) {
            return None;
        }
        let mut raw = Vec::with_capacity(length);
        let mut block = Vec::new();
        for run in &self.runs {
            raw.extend_from_slice(text.split_off(..run.text_before)?);
            let line_bytes = run.width / 4 * 3;
            for decoded in data.split_off(..run.lines * line_bytes)?.chunks(BLOCK_LINES * line_bytes) {
                block.resize(decoded.len() / 3 * 4, 0);
                CODEC.encode_slice(decoded, &mut block).ok()?;
                for line in block.chunks_exact(run.width) {
                    raw.extend_from_slice(line);
                    raw.extend_from_slice(CRLF);
                }
            }
        }
        raw.extend_from_slice(text);
        data.is_empty().then_some(raw)
    }
}

/// Decodes the lines of this width at the start of `rest` into `data`, and returns their number. `block` is scratch space.
fn decode_run(rest: &[u8], width: usize, block: &mut Vec<u8>, data: &mut Vec<u8>) -> usize {
    let lines = rest.chunks_exact(width + CRLF.len());
    let mut lines = lines.map_while(|line| line.strip_suffix(CRLF));
    data.reserve(rest.len() / 4 * 3);
    let mut count = 0;
    // Starts small, so that a short run does not pay for a whole block.
    for wanted in std::iter::successors(Some(1), |wanted| Some(BLOCK_LINES.min(wanted * 4))) {
        block.clear();
        lines.by_ref().take(wanted).for_each(|line| block.extend_from_slice(line));
        let before = data.len();
        if CODEC.decode_vec(&block, data).is_err() {
            block.truncate(block.iter().take_while(|byte| is_symbol(byte)).count() / width * width);
            data.truncate(before);
            if CODEC.decode_vec(&block, data).is_err() {
                data.truncate(before);
                break;
            }
        }
        count += block.len() / width;
        if block.len() < wanted * width {
            break;
        }
    }
    count
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "a predicate over slices")]
fn is_symbol(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/')
}

/// Number of bytes by which [`is_uneven`] judges, and the least that is worth compressing.
const SAMPLE_BYTES: usize = 1024;

/// Returns whether some byte values are much more frequent than others. Most attachments are compressed already.
fn is_uneven(data: &[u8]) -> bool {
    const STRETCH_BYTES: usize = 16;
    let step = (data.len() / SAMPLE_BYTES).max(1);
    let sample = data.chunks(STRETCH_BYTES).step_by(step).flatten().take(SAMPLE_BYTES);
    let mut counts = [0; 256];
    let mut equal_pairs = 0;
    for byte in sample {
        if let Some(count) = counts.get_mut(usize::from(*byte)) {
            equal_pairs += *count;
            *count += 1;
        }
    }
    // One pair in 256 is equal in random bytes. This is a third more.
    equal_pairs > SAMPLE_BYTES * SAMPLE_BYTES / 2 / 192
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn noise(bytes: usize) -> Vec<u8> {
        let mut noise = vec![0; bytes];
        blake3::Hasher::new().finalize_xof().fill(&mut noise);
        noise
    }

    fn attachment(data: &[u8], width: usize, line_end: &str) -> Vec<u8> {
        let encoded = base64::engine::general_purpose::STANDARD.encode(data);
        let lines = encoded.as_bytes().chunks(width);
        lines.flat_map(|line| [line, line_end.as_bytes()].concat()).collect()
    }

    fn round_trip(raw: &[u8]) -> Option<usize> {
        // `pack` would hide a wrong split by declining.
        assert!(Parts::of(raw).is_none_or(|parts| parts.join(raw.len()).as_deref() == Some(raw)));
        let packed = pack(raw)?;
        assert_eq!(unpack(&packed[1..], raw.len()).as_deref(), Some(raw));
        Some(packed.len())
    }

    #[test]
    fn attachment_takes_the_size_of_its_data_or_less() {
        for width in [64, 72, 76, 996] {
            let raw = [b"Subject: x\r\n\r\n".to_vec(), attachment(&noise(40_000), width, "\r\n")].concat();
            assert!(round_trip(&raw).unwrap() < 40_500, "{width}");
        }
        let document = b"A line of a spreadsheet;1;2;3\n".repeat(1000);
        assert!(round_trip(&attachment(&document, 76, "\r\n")).unwrap() < 1000);
        assert!(is_uneven(&document) && !is_uneven(&noise(48_000)));
    }

    #[test]
    fn other_forms_are_left_to_zstd() {
        for (width, line_end) in [(76, "\n"), (75, "\r\n"), (76, " \r\n"), (8, "\r\n")] {
            assert_eq!(round_trip(&attachment(&noise(9000), width, line_end)), None);
        }
    }

    /// The stored form must stay readable.
    #[test]
    fn format_is_fixed() {
        let packed =
            [&[1, 0, 1, 0, 32, 0, 1, 0, 0, 2, 0, 0, 0][..], b"ab", &[0, 24, 0, 0, 0], &[0; 24]].concat();
        let raw = format!("a{}\r\nb", "A".repeat(32));
        assert_eq!(unpack(&packed, raw.len()), Some(raw.clone().into_bytes()));
        assert_eq!(unpack(&packed, raw.len() - 1), None);
    }

    fn message() -> impl Strategy<Value = Vec<u8>> {
        let width = prop_oneof![Just(76), Just(64), 1..200_usize];
        let line_end = prop_oneof![4 => Just("\r\n"), 1 => Just("\n"), 1 => Just("=\r\n")];
        let encoded = (0..6000_usize, width, line_end)
            .prop_map(|(bytes, width, end)| attachment(&noise(bytes), width, end));
        let pieces = vec(prop_oneof![2 => encoded, 1 => vec(any::<u8>(), 0..100)], 0..6);
        pieces.prop_map(|pieces| pieces.concat())
    }

    fn damage(bytes: &mut [u8], changes: &[(prop::sample::Index, u8)]) {
        for (at, byte) in changes.iter().filter(|_| !bytes.is_empty()).collect::<Vec<_>>() {
            bytes[at.index(bytes.len())] = *byte;
        }
    }

    proptest! {
        #[test]
        fn any_message_comes_back(mut raw in message(), changes in vec(any::<(prop::sample::Index, u8)>(), 0..4)) {
            damage(&mut raw, &changes);
            round_trip(&raw);
        }

        #[test]
        fn damaged_chunk_never_unpacks_to_more(raw in message(), changes in vec(any::<(prop::sample::Index, u8)>(), 1..4)) {
            let mut packed = pack(&raw).unwrap_or_else(|| raw.clone());
            let head = packed.len().min(40);
            damage(&mut packed[..head], &changes);
            prop_assert!(unpack(packed.get(1..).unwrap_or_default(), raw.len()).is_none_or(|back| back.len() <= raw.len()));
        }
    }
}

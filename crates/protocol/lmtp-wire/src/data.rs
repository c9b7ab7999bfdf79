//! Decodes the mail data after DATA: finds its end and removes dot-stuffing.

/// Number of bytes that are checked at once, without a branch.
const BLOCK_BYTES: usize = 128;

/// The progress of decoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataProgress {
    /// All input was consumed and more is expected.
    More,
    /// The end was found. Input after the first `consumed` bytes is commands, not data.
    Finished {
        /// The number of input bytes that belong to the data, including its terminator.
        consumed: usize,
    },
}

/// A streaming decoder that removes dot-stuffing from mail data (RFC 5321 §4.5.2) without buffering.
///
/// Only CRLF "." CRLF ends the data. Servers that also accepted LF "." LF or CR "." CR could be made to see two
/// messages where the sending server saw one (SMTP smuggling: CVE-2023-51764 and related).
///
/// RFC 5321 §2.3.8 forbids bare CR and LF, but they occur. They do not end a line here: no dot is removed after them.
/// In the output each becomes CRLF (a run of CRs before an LF becomes a single one), so stored messages have uniform
/// line endings. The decoder counts them, and a strict caller refuses the message (550 5.6.0) if the count is not zero.
#[derive(Debug, Clone, Default)]
pub struct DataDecoder {
    state: State,
    bare_line_ends: u64,
}

/// The state after the preceding bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum State {
    /// CRLF, or nothing.
    #[default]
    LineStart,
    /// "." at the start of a line; not emitted.
    Dot,
    /// "." CR at the start of a line; neither is emitted.
    DotCr,
    /// Within a line.
    Text,
    /// CR, not emitted yet.
    Cr,
    /// The end of the data.
    End,
}

impl DataDecoder {
    /// Returns a decoder positioned at the start of the data.
    pub fn new() -> Self {
        Self::default()
    }

    /// Decodes `input` and appends the result, at most twice as long, to `output`. After [`DataProgress::Finished`] it
    /// consumes no more input.
    pub fn decode(&mut self, input: &[u8], output: &mut Vec<u8>) -> DataProgress {
        let mut rest = input;
        while self.state != State::End {
            if self.state == State::Text {
                let (clean, unchecked) = rest.split_at(clean_prefix(rest));
                let plain = clean.len() + memchr::memchr2(b'\r', b'\n', unchecked).unwrap_or(unchecked.len());
                let (text, after) = rest.split_at_checked(plain).unwrap_or((rest, &[]));
                output.extend_from_slice(text);
                rest = after;
            }
            let Some((&byte, after)) = rest.split_first() else {
                return DataProgress::More;
            };
            self.state = self.step(byte, output);
            rest = after;
        }
        DataProgress::Finished { consumed: input.len() - rest.len() }
    }

    /// Returns the number of bare CRs and LFs so far.
    pub fn bare_line_ends(&self) -> u64 {
        self.bare_line_ends
    }

    fn step(&mut self, byte: u8, output: &mut Vec<u8>) -> State {
        match (self.state, byte) {
            (State::LineStart, b'.') => State::Dot,
            (State::Dot, b'\r') => State::DotCr,
            (State::DotCr, b'\n') => State::End,
            (State::Cr, b'\n') => {
                output.extend_from_slice(b"\r\n");
                State::LineStart
            }
            // The line continues after "." CR: the dot is dropped and the CR is bare.
            (State::Cr | State::DotCr, _) => self.after_bare_cr(byte, output),
            (State::LineStart | State::Dot | State::Text, _) => self.within_line(byte, output),
            (State::End, _) => State::End,
        }
    }

    fn after_bare_cr(&mut self, byte: u8, output: &mut Vec<u8>) -> State {
        self.bare_line_ends += 1;
        if byte == b'\r' {
            return State::Cr;
        }
        output.extend_from_slice(b"\r\n");
        self.within_line(byte, output)
    }

    fn within_line(&mut self, byte: u8, output: &mut Vec<u8>) -> State {
        match byte {
            b'\r' => State::Cr,
            b'\n' => {
                self.bare_line_ends += 1;
                output.extend_from_slice(b"\r\n");
                State::Text
            }
            _ => {
                output.push(byte);
                State::Text
            }
        }
    }
}

/// Returns the length of a prefix that needs no change, for input that starts within a line. Its lines end in CRLF, and none of
/// them is followed by a dot.
fn clean_prefix(input: &[u8]) -> usize {
    if input.first() == Some(&b'\n') {
        return 0;
    }
    let (blocks, _) = input.as_chunks();
    let (successors, _) = input.get(1..).unwrap_or_default().as_chunks();
    let clean = blocks.iter().zip(successors).take_while(|(block, next)| is_clean(block, next));
    let (prefix, _) = input.split_at(clean.count() * BLOCK_BYTES);
    prefix.len() - usize::from(prefix.last() == Some(&b'\r'))
}

/// Checks each byte of a block against the byte that follows it.
#[expect(clippy::indexing_slicing, reason = "both arrays have this length")]
fn is_clean(block: &[u8; BLOCK_BYTES], next: &[u8; BLOCK_BYTES]) -> bool {
    let mut needs_change = false;
    for at in 0..BLOCK_BYTES {
        needs_change |= (block[at] == b'\r') != (next[at] == b'\n');
        needs_change |= (block[at] == b'\n') & (next[at] == b'.');
    }
    !needs_change
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Decodes the chunks and returns the output, the remaining input and the number of bare line endings; `None` if
    /// the end was not found.
    fn decode(chunks: &[&[u8]]) -> Option<(Vec<u8>, Vec<u8>, u64)> {
        let (mut decoder, mut output) = (DataDecoder::new(), Vec::new());
        for (index, chunk) in chunks.iter().enumerate() {
            if let DataProgress::Finished { consumed } = decoder.decode(chunk, &mut output) {
                let rest = [&[&chunk[consumed..]], &chunks[index + 1..]].concat().concat();
                return Some((output, rest, decoder.bare_line_ends()));
            }
        }
        None
    }

    fn check(input: &str, output: &str, rest: &str, bare: u64) {
        let expected = (output.as_bytes().to_vec(), rest.as_bytes().to_vec(), bare);
        assert_eq!(decode(&[input.as_bytes()]), Some(expected), "{input:?}");
    }

    /// RFC 5321 §4.5.2.
    #[test]
    fn dot_stuffing_is_removed_and_the_end_is_found() {
        check(".\r\n", "", "", 0);
        check("a\r\n.\r\n", "a\r\n", "", 0);
        check("a\r\n..\r\n.\r\n", "a\r\n.\r\n", "", 0);
        check("..a\r\n.b\r\n.\r\n", ".a\r\nb\r\n", "", 0);
        check("a.\r\n.\r\nQUIT\r\n", "a.\r\n", "QUIT\r\n", 0);
        check("\r\n\r\n.\r\n.\r\n", "\r\n\r\n", ".\r\n", 0);
    }

    /// Every near miss of the terminator, as in the SMTP smuggling reports of 2023.
    #[test]
    fn nothing_else_ends_the_data() {
        for end in [
            "\n.\n",
            "\n.\r\n",
            "\r\n.\n",
            "\r.\r",
            "\r.\r\n",
            "\r\n.\r",
            "\n.\r",
            "\r.\n",
            "\r\n.\r\r\n",
            "\r\n.\n\r\n",
            "\r\n..\r\n",
            "\r\n.\0\r\n",
            "\r\n\0.\r\n",
            "\n\r\n\n.\r\n",
        ] {
            let smuggled = format!("a{end}MAIL FROM:<evil@example.org>\r\n");
            assert_eq!(decode(&[smuggled.as_bytes()]), None, "{end:?}");
        }
    }

    #[test]
    fn line_ends_become_crlf_and_are_counted() {
        check("a\nb\r\n.\r\n", "a\r\nb\r\n", "", 1);
        check("a\rb\r\n.\r\n", "a\r\nb\r\n", "", 1);
        check("a\r\r\nb\r\n.\r\n", "a\r\nb\r\n", "", 1);
        check("a\n\nb\r\n.\r\n", "a\r\n\r\nb\r\n", "", 2);
        check("\n.\n\r\n.\r\n", "\r\n.\r\n\r\n", "", 2);
        check("\r\n.\n\r\n.\r\n", "\r\n\r\n\r\n", "", 1);
        check("\r\n.\rb\r\n.\r\n", "\r\n\r\nb\r\n", "", 1);
        check("a\r\n.\r\r\n.\r\n", "a\r\n\r\n", "", 1);
    }

    #[test]
    fn nothing_is_consumed_after_the_end() {
        let (mut decoder, mut output) = (DataDecoder::new(), Vec::new());
        assert_eq!(decoder.decode(b".\r\nNOOP", &mut output), DataProgress::Finished { consumed: 3 });
        assert_eq!(decoder.decode(b"NOOP", &mut output), DataProgress::Finished { consumed: 0 });
        assert_eq!(output, b"");
    }

    /// Dot-stuffs a message as RFC 5321 §4.5.2 requires of a sender.
    fn stuff(message: &str) -> String {
        let lines = message.split_inclusive("\r\n");
        let stuffed: String = lines
            .map(|line| if line.starts_with('.') { format!(".{line}") } else { line.to_owned() })
            .collect();
        format!("{stuffed}.\r\n")
    }

    proptest! {
        #[test]
        fn blocks_are_decoded_like_single_bytes(input in "((a|a\\.|\r\n){70,110}[.\r\n]{1,3}){1,20}\r\n\\.\r\n") {
            let bytes = Vec::from_iter(input.as_bytes().chunks(1));
            prop_assert_eq!(decode(&[input.as_bytes()]), decode(&bytes));
        }

        #[test]
        fn dot_stuffing_round_trips(lines in proptest::collection::vec("[.a]{0,4}", 0..8)) {
            let message: String = lines.iter().map(|line| format!("{line}\r\n")).collect();
            let decoded = decode(&[format!("{}NOOP", stuff(&message)).as_bytes()]);
            prop_assert_eq!(decoded, Some((message.into_bytes(), b"NOOP".to_vec(), 0)));
        }

        #[test]
        fn any_split_gives_the_same_message(
            input in "([.a\r\n]|\r\n|\r\n\\.\r\n){0,40}",
            splits in proptest::collection::vec(0usize..40, 0..8),
        ) {
            let mut at: Vec<usize> = splits.into_iter().map(|s| s.min(input.len())).collect();
            at.extend([0, input.len()]);
            at.sort_unstable();
            let chunks: Vec<&[u8]> = at.windows(2).map(|w| &input.as_bytes()[w[0]..w[1]]).collect();
            prop_assert_eq!(decode(&chunks), decode(&[input.as_bytes()]));
        }

        /// The data ends exactly at the first CRLF "." CRLF, assuming a CRLF before the data, and the output has only
        /// CRLF line endings.
        #[test]
        fn data_ends_at_the_first_terminator(input in "([.a\r\n]|\r\n|\r\n\\.\r\n){0,40}") {
            let framed = format!("\r\n{input}");
            let end = framed.find("\r\n.\r\n").map(|at| at + 3);
            let decoded = decode(&[input.as_bytes()]);
            let consumed = decoded.as_ref().map(|(_, rest, _)| input.len() - rest.len());
            prop_assert_eq!(consumed, end);
            if let Some((output, _, _)) = decoded {
                let text = String::from_utf8(output).unwrap().replace("\r\n", "");
                prop_assert!(!text.contains(['\r', '\n']));
            }
        }
    }
}

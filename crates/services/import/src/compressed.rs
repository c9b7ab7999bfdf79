//! Message files that are compressed or encrypted, as by Dovecot's zlib and mail_crypt plugins.

use std::io::{self, Read};

use flate2::read::MultiGzDecoder;

use crate::error::ImportError;

/// Magic numbers of unsupported formats.
const UNSUPPORTED_FORMATS: [(&[u8], &str); 4] = [
    (b"CRYPTED\x03\x07", "encrypted by the old server"),
    (b"BZh", "compressed with bzip2"),
    (b"\xfd7zXZ\0", "compressed with xz"),
    (b"\x04\x22\x4d\x18", "compressed with lz4"),
];

/// Returns the message in a file, decompressing at most `max` bytes if necessary.
pub(crate) fn plain(bytes: Vec<u8>, max: u64) -> Result<Vec<u8>, ImportError> {
    let unreadable = UNSUPPORTED_FORMATS.iter().find(|(magic, _)| bytes.starts_with(magic));
    match unreadable {
        Some((_, what)) => Err(ImportError::Unreadable(what)),
        None if bytes.is_empty() => Err(ImportError::Unreadable("empty")),
        None if bytes.starts_with(b"\x1f\x8b") => decompress(Ok(MultiGzDecoder::new(bytes.as_slice())), max),
        None if bytes.starts_with(b"\x28\xb5\x2f\xfd") => {
            decompress(zstd::Decoder::new(bytes.as_slice()), max)
        }
        None => Ok(bytes),
    }
}

fn decompress(decoder: io::Result<impl Read>, max: u64) -> Result<Vec<u8>, ImportError> {
    let mut plain = Vec::new();
    match decoder.and_then(|decoder| decoder.take(max.saturating_add(1)).read_to_end(&mut plain)) {
        Ok(length) if length as u64 > max => Err(ImportError::TooLarge { max }),
        Ok(1..) => Ok(plain),
        Ok(0) | Err(_) => Err(ImportError::Unreadable("compressed and damaged")),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn gzip_and_zstd_are_read_and_other_formats_are_reported() {
        let mut writer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        writer.write_all(b"Subject: x\n\nx\n").expect("written");
        let compressed = writer.finish().expect("written");
        let check = |bytes: &[u8], expected: Result<&[u8], &str>| {
            let read = plain(bytes.to_vec(), 100).map_err(|error| error.to_string());
            assert_eq!(read.as_deref().map_err(String::as_str), expected);
        };
        check(&compressed, Ok(b"Subject: x\n\nx\n"));
        check(b"Subject: x\n\n", Ok(b"Subject: x\n\n"));
        let packed = zstd::stream::encode_all(b"Subject: y\n".as_slice(), 1).expect("compressed");
        check(&packed, Ok(b"Subject: y\n"));
        check(&compressed[..compressed.len() / 2], Err("the message is compressed and damaged"));
        check(b"CRYPTED\x03\x07abc", Err("the message is encrypted by the old server"));
        let bomb = zstd::stream::encode_all([b'x'; 101].as_slice(), 1).expect("compressed");
        check(&bomb, Err("larger than the maximum message size of 100 bytes"));
        check(b"", Err("the message is empty"));
    }
}

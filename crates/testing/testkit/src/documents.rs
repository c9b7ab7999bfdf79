//! Writes PDF and office documents with known words, and messages that carry them.

use std::io::Write;

use base64::Engine;
use flate2::Compression;
use flate2::write::{DeflateEncoder, ZlibEncoder};
use rawzip::{CompressionMethod, ZipArchiveWriter};

const IN_MEMORY: &str = "invariant: writing to memory succeeds";

/// Returns a PDF that shows a line of Latin-1 text without parentheses.
#[must_use]
pub fn pdf(line: &str) -> Vec<u8> {
    let escaped: Vec<_> = line.chars().map(|character| format!("\\{:03o}", u32::from(character))).collect();
    pdf_page(&format!("BT /F 12 Tf 72 700 Td ({}) Tj ET", escaped.concat()), "", &[])
}

/// Returns a PDF of one page. Its resources are the given ones, and Helvetica as `/F`. `objects` are numbered from 5.
#[must_use]
pub fn pdf_page(content: &str, resources: &str, objects: &[Vec<u8>]) -> Vec<u8> {
    let font = "/Font << /F << /Type /Font /Subtype /Type1 /BaseFont /Helvetica /Encoding /WinAnsiEncoding >> /G 5 0 R >>";
    let first = [
        b"<< /Type /Catalog /Pages 2 0 R >>".to_vec(),
        format!("<< /Type /Pages /Kids [3 0 R] /Count 1 /Resources << {font} {resources} >> >>").into_bytes(),
        b"<< /Type /Page /Parent 2 0 R /MediaBox [0 0 595 842] /Contents 4 0 R >>".to_vec(),
        pdf_stream("", content.as_bytes()),
    ];
    let count = first.len() + objects.len() + 1;
    let mut file = b"%PDF-1.4\n".to_vec();
    let mut table = format!("xref\n0 {count}\n0000000000 65535 f \n").into_bytes();
    for (object, number) in first.iter().chain(objects).zip(1..) {
        table.extend(format!("{:010} 00000 n \n", file.len()).bytes());
        file.extend([format!("{number} 0 obj\n").as_bytes(), object, b"\nendobj\n"].concat());
    }
    let trailer = format!("trailer\n<< /Size {count} /Root 1 0 R >>\nstartxref\n{}\n%%EOF\n", file.len());
    [file, table, trailer.into_bytes()].concat()
}

/// Returns a compressed stream object, with further entries in its dictionary.
#[must_use]
pub fn pdf_stream(entries: &str, content: &[u8]) -> Vec<u8> {
    raw_stream(&format!("{entries} /Filter /FlateDecode"), &zlib(content))
}

/// Returns a small PDF that inflates to 256 MiB.
#[must_use]
pub fn pdf_that_exhausts_memory() -> Vec<u8> {
    // In run-length encoding, each pair of these bytes stands for 128.
    let runs = zlib(&vec![0x81; 4 << 20]);
    let form = raw_stream("/Subtype /Form /Filter [/FlateDecode /RunLengthDecode]", &runs);
    pdf_page("/X Do", "/XObject << /X 5 0 R >>", &[form])
}

/// Returns a PDF with a form that draws itself ten times.
#[must_use]
pub fn pdf_that_exhausts_time() -> Vec<u8> {
    let form = pdf_stream("/Subtype /Form", "/X Do ".repeat(10).as_bytes());
    pdf_page("/X Do", "/XObject << /X 5 0 R >>", &[form])
}

/// Returns a PDF whose arrays are nested too deeply for a recursive parser.
#[must_use]
pub fn pdf_that_exhausts_stack() -> Vec<u8> {
    let nested = "[".repeat(200_000);
    pdf_page(&nested, "", &[nested.clone().into_bytes()])
}

fn raw_stream(entries: &str, data: &[u8]) -> Vec<u8> {
    let head = format!("<< {entries} /Length {} >>\nstream\n", data.len());
    [head.as_bytes(), data, b"\nendstream"].concat()
}

fn zlib(data: &[u8]) -> Vec<u8> {
    let mut encoder = ZlibEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(data).expect(IN_MEMORY);
    encoder.finish().expect(IN_MEMORY)
}

/// Returns a ZIP file with these names and contents.
#[must_use]
pub fn zip(parts: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = ZipArchiveWriter::new(Vec::new());
    for (name, content) in parts {
        let part = archive.new_file(*name).compression_method(CompressionMethod::DEFLATE);
        let (mut entry, config) = part.start().expect(IN_MEMORY);
        let mut writer = config.wrap(DeflateEncoder::new(&mut entry, Compression::fast()));
        writer.write_all(content.as_bytes()).expect(IN_MEMORY);
        let (encoder, descriptor) = writer.finish().expect(IN_MEMORY);
        encoder.finish().expect(IN_MEMORY);
        entry.finish(descriptor).expect(IN_MEMORY);
    }
    archive.finish().expect(IN_MEMORY)
}

/// Returns a message that says "See the attachment", and has these documents with one media type.
#[must_use]
pub fn message(subject: &str, media_type: &str, documents: &[Vec<u8>]) -> Vec<u8> {
    let mut lines = vec![
        format!("Subject: {subject}\r\nContent-Type: multipart/mixed; boundary=part\r\n"),
        "--part\r\n\r\nSee the attachment".to_owned(),
    ];
    for document in documents {
        lines.push(format!("--part\r\nContent-Type: {media_type}\r\nContent-Transfer-Encoding: base64\r\n"));
        lines.extend(document.chunks(57).map(|line| base64::prelude::BASE64_STANDARD.encode(line)));
    }
    lines.push("--part--\r\n".to_owned());
    lines.join("\r\n").into_bytes()
}

//! Writes PDF and office documents with known words, and messages that carry them.

use std::io::Write;

use base64::Engine;
use flate2::Compression;
use flate2::write::{DeflateEncoder, ZlibEncoder};
use rawzip::{CompressionMethod, ZipArchiveWriter};

const IN_MEMORY: &str = "invariant: writing to memory succeeds";
const FONTS: &str = "/Font << /F << /Type /Font /Subtype /Type1 /BaseFont /Helvetica /Encoding /WinAnsiEncoding >> /G 5 0 R >>";
const SCHEMAS: &str = "http://schemas.openxmlformats.org";

/// Returns a PDF that shows a line of Latin-1 text without parentheses.
#[must_use]
pub fn pdf(line: &str) -> Vec<u8> {
    let escaped: Vec<_> = line.chars().map(|character| format!("\\{:03o}", u32::from(character))).collect();
    pdf_page(&format!("BT /F 12 Tf 72 700 Td ({}) Tj ET", escaped.concat()), "", &[])
}

/// Returns a PDF of one page. Its resources are the given ones, and Helvetica as `/F`. `objects` are numbered from 5.
#[must_use]
pub fn pdf_page(content: &str, resources: &str, objects: &[Vec<u8>]) -> Vec<u8> {
    let first = [
        b"<< /Type /Catalog /Pages 2 0 R >>".to_vec(),
        format!("<< /Type /Pages /Kids [3 0 R] /Count 1 /Resources << {FONTS} {resources} >> >>")
            .into_bytes(),
        b"<< /Type /Page /Parent 2 0 R /MediaBox [0 0 595 842] /Contents 4 0 R >>".to_vec(),
        pdf_stream("", content.as_bytes()),
    ];
    pdf_file(&[&first[..], objects].concat())
}

/// Returns a PDF with one line of ASCII text on each page.
#[must_use]
pub fn pdf_pages(lines: &[String]) -> Vec<u8> {
    let kids: Vec<_> = (0..lines.len()).map(|page| format!("{} 0 R", 3 + 2 * page)).collect();
    let fonts = FONTS.replace("/G 5 0 R", "");
    let tree = format!(
        "<< /Type /Pages /Kids [{}] /Count {} /Resources << {fonts} >> >>",
        kids.join(" "),
        kids.len()
    );
    let mut objects = vec![b"<< /Type /Catalog /Pages 2 0 R >>".to_vec(), tree.into_bytes()];
    for line in lines {
        let content = objects.len() + 2;
        let page = format!("<< /Type /Page /Parent 2 0 R /MediaBox [0 0 595 842] /Contents {content} 0 R >>");
        objects.push(page.into_bytes());
        objects.push(raw_stream("", format!("BT /F 12 Tf 72 700 Td ({line}) Tj ET").as_bytes()));
    }
    pdf_file(&objects)
}

fn pdf_file(objects: &[Vec<u8>]) -> Vec<u8> {
    let count = objects.len() + 1;
    let mut file = b"%PDF-1.4\n".to_vec();
    let mut table = format!("xref\n0 {count}\n0000000000 65535 f \n").into_bytes();
    for (object, number) in objects.iter().zip(1..) {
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

/// Returns a PDF with thousands of pages, each of which shows thousands of empty strings.
#[must_use]
pub fn pdf_that_exhausts_time() -> Vec<u8> {
    const PAGES: usize = 5000;
    let kids: Vec<_> = (0..PAGES).map(|page| format!("{} 0 R", 4 + page)).collect();
    let fonts = FONTS.replace("/G 5 0 R", "");
    let tree =
        format!("<< /Type /Pages /Kids [{}] /Count {PAGES} /Resources << {fonts} >> >>", kids.join(" "));
    let content = pdf_stream("", "BT /F 9 Tf () Tj ET ".repeat(20_000).as_bytes());
    let mut objects = vec![b"<< /Type /Catalog /Pages 2 0 R >>".to_vec(), tree.into_bytes(), content];
    objects.resize(3 + PAGES, b"<< /Type /Page /Parent 2 0 R /Contents 3 0 R >>".to_vec());
    pdf_file(&objects)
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

/// Returns a Word document with one paragraph, which is given as XML.
#[must_use]
pub fn docx(paragraph: &str) -> Vec<u8> {
    let document = format!(
        r#"<w:document xmlns:w="{SCHEMAS}/wordprocessingml/2006/main"><w:body><w:p><w:r><w:t>{paragraph}</w:t></w:r></w:p></w:body></w:document>"#
    );
    office_package("wordprocessingml.document", &[("word/document.xml", &document)])
}

/// Returns a workbook with these rows of XML in "Sheet". Style 1 shows an amount, and style 2 a date.
#[must_use]
pub fn xlsx(rows: &str) -> Vec<u8> {
    let namespaces = format!(
        r#"xmlns="{SCHEMAS}/spreadsheetml/2006/main" xmlns:r="{SCHEMAS}/officeDocument/2006/relationships""#
    );
    let workbook = format!(
        r#"<workbook {namespaces}><sheets><sheet name="Sheet" sheetId="1" r:id="worksheet"/></sheets></workbook>"#
    );
    let styles = format!(
        r#"<styleSheet {namespaces}><numFmts><numFmt numFmtId="164" formatCode="dd\.mm\.yyyy"/></numFmts><cellXfs><xf numFmtId="0"/><xf numFmtId="4"/><xf numFmtId="164"/></cellXfs></styleSheet>"#
    );
    let sheet = format!("<worksheet {namespaces}><sheetData>{rows}</sheetData></worksheet>");
    let related = relationships(&[("worksheet", "worksheets/sheet1.xml"), ("styles", "styles.xml")]);
    let parts = [
        ("xl/workbook.xml", workbook.as_str()),
        ("xl/_rels/workbook.xml.rels", &related),
        ("xl/styles.xml", &styles),
        ("xl/worksheets/sheet1.xml", &sheet),
    ];
    office_package("spreadsheetml.sheet", &parts)
}

/// Returns an Office Open XML package whose main part is the first.
fn office_package(kind: &str, parts: &[(&str, &str)]) -> Vec<u8> {
    let main = parts[0].0;
    let types = format!(
        r#"<Types xmlns="{SCHEMAS}/package/2006/content-types"><Default Extension="xml" ContentType="application/xml"/><Override PartName="/{main}" ContentType="application/vnd.openxmlformats-officedocument.{kind}.main+xml"/></Types>"#
    );
    let root = relationships(&[("officeDocument", main)]);
    zip(&[&[("[Content_Types].xml", types.as_str()), ("_rels/.rels", root.as_str())][..], parts].concat())
}

/// Returns a part with relationships of these types and targets. The type is also the ID.
fn relationships(targets: &[(&str, &str)]) -> String {
    let elements: Vec<_> = targets
        .iter()
        .map(|(kind, target)| format!(r#"<Relationship Id="{kind}" Type="{SCHEMAS}/officeDocument/2006/relationships/{kind}" Target="{target}"/>"#))
        .collect();
    format!(
        r#"<Relationships xmlns="{SCHEMAS}/package/2006/relationships">{}</Relationships>"#,
        elements.concat()
    )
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

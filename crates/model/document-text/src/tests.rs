mod binary_formats;
mod number_formats;

use std::fmt::Write as _;

use testkit::documents::{docx, pdf, pdf_page, pdf_pages, pdf_stream, xlsx, zip};

use super::*;

fn read(document: &[u8], bytes_max: usize) -> (String, Option<ErrorKind>) {
    let mut text = Vec::new();
    let result = extract(document.to_vec(), bytes_max, &mut text);
    (String::from_utf8(text).expect("UTF-8"), result.err().map(|error| error.kind()))
}

fn text_of(document: &[u8]) -> String {
    let (text, error) = read(document, usize::MAX);
    assert_eq!(error, None, "{text}");
    text
}

/// Replaces the first occurrence of `old`, and keeps all offsets.
fn replaced(mut document: Vec<u8>, old: &str, new: &str) -> Vec<u8> {
    let at = memchr::memmem::find(&document, old.as_bytes()).expect("an occurrence");
    document[at..at + old.len()].copy_from_slice(format!("{new:<width$}", width = old.len()).as_bytes());
    document
}

/// Returns a page whose font `/G` has two-byte codes of an Adobe collection. Further objects are numbered from 8.
fn composite_page(operators: &str, collection: &str, entries: &str, objects: &[Vec<u8>]) -> Vec<u8> {
    let font = [
        format!(
            "<< /Type /Font /Subtype /Type0 /BaseFont /Test /Encoding /Identity-H /DescendantFonts [6 0 R] {entries} >>"
        ),
        "<< /Type /Font /Subtype /CIDFontType0 /BaseFont /Test /DW 1000 /CIDSystemInfo 7 0 R >>".to_owned(),
        format!("<< /Registry (Adobe) /Ordering ({collection}) /Supplement 2 >>"),
    ];
    let objects = [&font.map(String::into_bytes)[..], objects].concat();
    pdf_page(&format!("BT /G 10 Tf 14 TL 72 700 Td {operators} ET"), "", &objects)
}

#[test]
fn pdf_words_that_wrap_at_a_hyphen_are_found_whole() {
    for (lines, expected) in [
        ("(INV-2026-) Tj (004711) '", "INV-2026-004711"),
        ("(Jean-) Tj (Pierre) '", "Jean-Pierre"),
        ("(an in-) Tj (voice is due) '", "an invoice is due in-voice"),
        (r"(la r\351-) Tj (vision) '", "la révision ré-vision"),
        ("(one -) Tj (two) '", "one - two"),
    ] {
        let content = format!("BT /F 10 Tf 12 TL 72 700 Td {lines} ET");
        assert_eq!(text_of(&pdf_page(&content, "", &[])), expected);
    }
}

#[test]
fn pdf_with_a_sloppy_table_of_characters_is_read() {
    let table = |start: &str, end: &str| {
        format!(
            "/CIDInit /ProcSet findresource begin\n12 dict begin\nbegincmap\n{start} << /Registry (Adobe) >> def\n\
             1 begincodespacerange\n<0000> <FFFF>\nendcodespacerange\n2 beginbfchar\n<0001> <0416>\n<0002> <00E9>\nendbfchar\n\
             endcmap\nCMapName currentdict /CMap {end} pop\nend\nend"
        )
    };
    for (start, end) in [("/CIDSystemInfo", "define resource"), ("CIDSystemInfo", "defineresource")] {
        let objects = [pdf_stream("", table(start, end).as_bytes())];
        assert_eq!(text_of(&composite_page("<00010002> Tj", "Identity", "/ToUnicode 8 0 R", &objects)), "Жé");
    }
    let named = composite_page("<00540061007800E9> Tj", "Identity", "/ToUnicode /Identity-H", &[]);
    assert_eq!(text_of(&named), "Taxé");
}

#[test]
fn pdf_with_an_indirect_filter_or_a_line_before_its_header_is_read() {
    for filter in ["/FlateDecode", "[/FlateDecode]"] {
        let document = pdf_page("BT /F 12 Tf 72 700 Td (Invoice) Tj ET", "", &[filter.into()]);
        assert_eq!(text_of(&replaced(document, "/FlateDecode", "5 0 R")), "Invoice");
    }
    assert_eq!(text_of(&[b"Warning: no date\n".to_vec(), pdf("Invoice")].concat()), "Invoice");
}

#[test]
fn japanese_needs_no_table_and_may_wrap_anywhere() {
    assert_eq!(text_of(&composite_page("<0C660698> Tj <0C4E> '", "Japan1", "", &[])), "東京都");
}

#[test]
fn pdf_fields_are_read_without_an_appearance() {
    let field = "<< /Type /Annot /Subtype /Widget /FT /Tx /T (name) /V (Dupont) /Rect [72 600 200 620] >>";
    let document = pdf_page("BT /F 12 Tf 72 700 Td (Name) Tj ET", "", &[field.into()]);
    assert_eq!(text_of(&replaced(document, "/MediaBox [0 0 595 842]", "/Annots [5 0 R]")), "Name Dupont");
}

#[test]
fn every_page_of_a_long_pdf_is_read() {
    let mut pages: Vec<_> = (0..=pdf::LAID_OUT_PAGES_MAX).map(|number| format!("Page {number}")).collect();
    assert_eq!(text_of(&pdf_pages(&pages[..71])), pages[..71].join(" "));
    // A large file is reopened on the way.
    let expected = pages.join(" ");
    pages[1] = format!("Page 1) Tj %{}\n(", "x".repeat(4 << 20));
    assert_eq!(text_of(&pdf_pages(&pages)), expected);
}

#[test]
fn page_of_a_long_pdf_has_its_words_lines_and_fields() {
    let field = "<< /Type /Annot /Subtype /Widget /FT /Tx /T (name) /V (Dupont) /Rect [72 600 200 620] >>";
    let content =
        "BT /F 12 Tf 14 TL 72 700 Td (In) Tj /F 11 Tf (voice) Tj 60 0 Td (4711) Tj -60 -14 Td (Name) Tj ET";
    let file = replaced(pdf_page(content, "", &[field.into()]), "/MediaBox [0 0 595 842]", "/Annots [5 0 R]");
    let document = pdf_oxide::PdfDocument::from_bytes(file).expect("a PDF");
    let lines = pdf::long_file::page(&document, 0).expect("a page").lines;
    assert_eq!(lines.split_whitespace().collect::<Vec<_>>(), ["Invoice", "4711", "Name", "Dupont"]);
}

#[test]
fn objects_of_a_pdf_end_with_line_feeds_at_the_same_offsets() {
    let mut file = *b"1 0 obj\r(a\r)\rendobj\r2 0 obj\r3\rendobj\r";
    pdf::end_objects_with_line_feeds(&mut file);
    assert_eq!(&file, b"1 0 obj\r(a\r)\rendobj\n2 0 obj\r3\rendobj\n");
}

#[test]
fn pdf_with_a_page_that_cannot_be_decoded_is_damaged() {
    let document = replaced(pdf("Invoice"), "/FlateDecode", "/Unknown");
    assert_eq!(read(&document, usize::MAX), (String::new(), Some(ErrorKind::InvalidData)));
}

#[test]
fn office_documents_yield_their_text_without_markup() {
    assert_eq!(text_of(&docx("Factur&#233; R&amp;D")), "Facturé R&D");
    let mut slides = io::Cursor::new(Vec::new());
    office_oxide::create::create_from_markdown_to_writer(
        "# Road map\n\nSpring",
        DocumentFormat::Pptx,
        &mut slides,
    )
    .expect("written");
    assert_eq!(text_of(slides.get_ref()), "Road map Spring");
    let content = "<x>no<text:h>Title<text:page-number>9</text:page-number></text:h><text:p>one<text:s/>t<text:span>w</text:span>o</text:p></x>";
    assert_eq!(text_of(&zip(&[("content.xml", content)])), "Title one two");
    assert_eq!(text_of(&zip(&[("notes.txt", "an archive")])), "");
}

#[test]
fn cells_are_read_as_they_are_shown() {
    let row = r#"<row><c s="1"><v>1234.5</v></c><c s="2"><v>46096</v></c><c><f>A1</f><v>4711</v></c></row>"#;
    let cells = "1,234.50 15.03.2026 4711";
    assert_eq!(text_of(&xlsx(&row.repeat(2))), format!("Sheet {cells} {cells} 1.234,50 1 234,50 2026-03-15"));
    let strict =
        r#"<row><c s="2" t="d"><v>2026-03-15T14:05:00</v></c><c t="inlineStr"><is><t>due</t></is></c></row>"#;
    assert_eq!(text_of(&xlsx(strict)), "Sheet 15.03.2026 due 2026-03-15");
}

#[test]
fn long_sheet_has_its_first_rows_and_is_reported_as_cut() {
    let mut rows = String::new();
    for number in 1..=3000 {
        write!(rows, "<row><c><v>{number}</v></c></row>").expect("written");
    }
    assert!(text_of(&xlsx(&rows)).ends_with(" 2999 3000"));
    let shortened = long_sheets::shortened(&xlsx(&rows), 1).expect("a workbook").expect("too long");
    let first_rows = text_of(&shortened);
    assert!(first_rows.contains(" 1999 2000 ") && !first_rows.contains("3000"), "{first_rows}");
    assert_eq!(read(&xlsx(&rows), 11), ("Sheet 1 2 3".to_owned(), Some(ErrorKind::FileTooLarge)));
}

#[test]
fn text_is_cut_between_characters() {
    let document = pdf("  déjà   vu ");
    for (bytes_max, expected) in [(0, ""), (2, "d"), (3, "dé"), (8, "déjà v")] {
        assert_eq!(read(&document, bytes_max), (expected.to_owned(), Some(ErrorKind::FileTooLarge)));
    }
    assert_eq!(read(&document, 9), ("déjà vu".to_owned(), None));
}

#[test]
fn documents_that_need_a_password_are_locked() {
    let key = "ab".repeat(32);
    let mut encrypted = pdf_page(
        "",
        "",
        &[format!("<< /Filter /Standard /V 1 /R 2 /P -4 /O <{key}> /U <{key}> >>").into_bytes()],
    );
    let at = encrypted.windows(5).position(|name| name == b"/Root").expect("a trailer");
    encrypted.splice(at..at, *b"/Encrypt 5 0 R /ID [<01> <01>] ");
    let open_document =
        zip(&[("META-INF/manifest.xml", "<manifest:encryption-data/>"), ("content.xml", "x")]);
    for document in [encrypted, open_document] {
        assert_eq!(read(&document, usize::MAX), (String::new(), Some(ErrorKind::PermissionDenied)));
    }
}

#[test]
fn damaged_documents_are_errors() {
    let office = zip(&[("content.xml", "<p>cut</p>")]);
    for document in
        [&b"%PDF-1.4\nnothing"[..], &office[..40], &zip(&[("content.xml", "<p></h>")]), b"\xd0\xcf\x11\xe0"]
    {
        assert_eq!(read(document, usize::MAX).1, Some(ErrorKind::InvalidData));
    }
}

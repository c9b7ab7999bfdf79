use testkit::documents::{pdf, pdf_page, pdf_stream, zip};

use super::*;

fn text_of(document: &[u8]) -> String {
    extract(document, usize::MAX).expect("a valid document")
}

#[test]
fn pdf_words_end_at_gaps_and_line_ends() {
    let widths = "500 ".repeat(26);
    let font = format!("<< /Type /Font /Subtype /TrueType /FirstChar 97 /Widths [{widths}] >>");
    for (operators, expected) in [
        ("[(in) 40 (voi) -30 (ce) -250 (due)] TJ", "invoice due"),
        ("(in) Tj 10 0 Td (voice) Tj 28 0 Td (due) Tj", "invoice due"),
        ("(in) Tj ET BT 1 0 0 1 10 0 Tm (voice) Tj", "invoice"),
        ("(in) Tj ET 2 0 0 2 10 0 cm BT (voice) Tj", "invoice"),
        ("0 1 -1 0 0 0 Tm (in) Tj 10 0 Td (voice) Tj", "invoice"),
        ("12 TL (one) Tj T* (two) Tj (three) ' 0 0 (four) \"", "one two three four"),
        ("1 Tc (wide) Tj 0 Tc ( i) Tj 3 Tc (sa) Tj", "wide is a"),
        // The widths of Helvetica are not in the file.
        ("/F 10 Tf (lit) Tj 14 0 Td (up) Tj", "lit up"),
    ] {
        let document = pdf_page(&format!("BT /G 10 Tf {operators} ET"), "", &[font.clone().into_bytes()]);
        assert_eq!(text_of(&document), expected, "{operators}");
    }
}

#[test]
fn pdf_words_that_wrap_at_a_hyphen_are_found_whole() {
    let font = "<< /Type /Font /Subtype /TrueType /FirstChar 97 /Widths [500] >>";
    for (lines, expected) in [
        ("(INV-2026-) Tj (004711) '", "INV-2026-004711"),
        ("(Jean-) Tj (Pierre) '", "Jean-Pierre"),
        ("(an in-) Tj (voice is due) '", "an invoice is due in-voice"),
        ("(up-) Tj (to-) ' (date e-) ' (mail) '", "uptodate email up-to-date e-mail"),
        ("(one -) Tj (two) '", "one - two"),
    ] {
        // Only the second font has widths.
        for name in ["F", "G"] {
            let content = format!("BT /{name} 10 Tf 12 TL {lines} ET");
            let document = pdf_page(&content, "", &[font.into()]);
            assert_eq!(text_of(&document), expected, "{content}");
        }
    }
}

#[test]
fn pdf_text_is_found_after_a_malformed_number() {
    for number in ["--5", "-", ".", "1.2.", "99999999999999999999"] {
        let content = format!("BT /F 10 Tf (one) Tj {number} -20 Td [{number} (two)] TJ ET");
        assert_eq!(text_of(&pdf_page(&content, "", &[])), "one two", "{number}");
    }
}

#[test]
fn pdf_strings_that_look_like_malformed_numbers_are_kept() {
    for (string, expected) in
        [(r"(a \) --5 (b) 1.2. c)", "a ) --5 (b) 1.2. c"), ("<3132333435363738393031>", "12345678901")]
    {
        let content = format!("BT /F 10 Tf {string} Tj ET");
        assert_eq!(text_of(&pdf_page(&content, "", &[])), expected);
    }
}

#[test]
fn pdf_text_is_found_in_forms_and_composite_fonts() {
    let font = "<< /Type /Font /Subtype /Type0 /Encoding /Identity-H /ToUnicode 6 0 R \
                /DescendantFonts [<< /W [1 [600] 2 3 400] >>] >>";
    let map = "/CIDInit /ProcSet findresource begin\n12 dict begin\nbegincmap\n/CMapName /Test def\n/CMapType 2 def\n\
               1 begincodespacerange\n<0000> <FFFF>\nendcodespacerange\n\
               2 beginbfchar\n<0001> <0416>\n<0002> <00E9>\nendbfchar\n\
               endcmap\nCMapName currentdict /CMap defineresource pop\nend\nend";
    let form = "BT /G 10 Tf <0001> Tj 6 0 Td <0002> Tj 4 0 Td <0002> Tj 7 0 Td <0001> Tj ET";
    let objects =
        [font.into(), pdf_stream("", map.as_bytes()), pdf_stream("/Subtype /Form", form.as_bytes())];
    assert_eq!(text_of(&pdf_page("/X Do", "/XObject << /X 7 0 R >>", &objects)), "Жéé Ж");
}

#[test]
fn pdf_fields_are_read_without_an_appearance() {
    let objects: [Vec<u8>; 3] = [
        "<< /Subtype /Widget /FT /Tx /V (Dupont) >>".into(),
        "<< /Subtype /Widget /Parent 7 0 R >>".into(),
        "<< /FT /Tx /V <FEFF0416> >>".into(),
    ];
    let mut document = lopdf::Document::load_mem(&pdf_page("", "", &objects)).expect("a valid document");
    let widgets = vec![lopdf::Object::Reference((5, 0)), lopdf::Object::Reference((6, 0))];
    let page = document.get_dictionary_mut((3, 0)).expect("the page");
    page.set("Annots", lopdf::Object::Array(widgets));
    let mut file: Vec<u8> = Vec::new();
    document.save_to(&mut file).expect("written");
    assert_eq!(text_of(&file), "Dupont Ж");
}

#[test]
fn office_documents_yield_their_text_without_markup() {
    let check = |parts: &[(&str, &str)], expected| assert_eq!(text_of(&zip(parts)), expected);
    let body = "<w:p><w:r><w:t>Fac</w:t></w:r><w:instrText>PAGE</w:instrText><w:r><w:t>tur&#233;</w:t><w:tab/>\
                <w:t>R&amp;D</w:t><w:noBreakHyphen/><w:t>7</w:t></w:r></w:p>";
    let footer = "<w:p><w:t>End</w:t></w:p>";
    check(&[("word/footer1.xml", footer), ("word/document.xml", body)], "Facturé R&D-7 End");
    let cells = r#"<row><c t="s"><v>0</v></c><c><f>A2</f><v>4711</v></c><c t="inlineStr"><is><t>net</t></is></c></row>"#;
    let strings = "<si><t>Total</t></si><si><t>due</t></si>";
    check(&[("xl/worksheets/sheet1.xml", cells), ("xl/sharedStrings.xml", strings)], "Total due 4711 net");
    check(&[("ppt/slides/slide1.xml", "<a:p><a:t>Road</a:t><a:br/><a:t>map</a:t></a:p>")], "Road map");
    let content = "<x>no<text:h>Title<text:page-number>9</text:page-number></text:h><text:p>one<text:s/>t<text:span>w</text:span>o</text:p></x>";
    check(&[("content.xml", content)], "Title one two");
    check(&[("notes.txt", "an archive")], "");
}

#[test]
fn text_is_cut_between_characters() {
    let document = pdf("  déjà   vu ");
    for (bytes_max, expected) in [(0, ""), (2, "d"), (3, "dé"), (99, "déjà vu")] {
        assert_eq!(extract(&document, bytes_max).expect("a valid document"), expected);
    }
}

#[test]
fn damaged_documents_are_errors() {
    let office = zip(&[("content.xml", "<p>cut</p>")]);
    for document in [&b"%PDF-1.4\nnothing"[..], &office[..40], &zip(&[("content.xml", "<p></h>")])] {
        assert!(extract(document, usize::MAX).is_err());
    }
}

//! Builds the smallest `.doc`, `.xls` and `.ppt` files.

use super::{ErrorKind, read, text_of};

const END_OF_CHAIN: u32 = 0xffff_fffe;

#[test]
fn doc_is_read_unless_it_is_encrypted() {
    assert_eq!(text_of(&doc("Kündigung\rИтого\r", 0)), "Kündigung Итого");
    assert_eq!(read(&doc("Secret\r", 0x100), 100), (String::new(), Some(ErrorKind::PermissionDenied)));
}

#[test]
fn ppt_is_read() {
    let record = |version: u16, kind: u16, data: &[u8]| {
        [&version.to_le_bytes()[..], &kind.to_le_bytes(), &number(data.len()), data].concat()
    };
    let slide =
        [record(0, 0x3f3, &[0; 20]), record(0, 0xf9f, &[0; 4]), record(0, 0xfa0, &utf_16("Road map été"))];
    let deck = record(15, 0x3e8, &record(15, 0xff0, &slide.concat()));
    assert_eq!(text_of(&compound_file(&[("PowerPoint Document", deck)])), "Road map été");
}

#[test]
fn xls_cells_are_read_as_they_are_shown() {
    let narrow = biff(0x41e, b"\xa4\0\x05\0\x0000000");
    assert_eq!(text_of(&xls(&narrow, 1067.0)), "Sheet ZIP 01067");
    let wide = biff(0x41e, &[&b"\xa4\0\x09\0\x01"[..], &utf_16("yyyy年m月d日")].concat());
    assert_eq!(text_of(&xls(&wide, 46096.0)), "Sheet ZIP 2026年3月15日 2026-03-15");
    let from_1904 = [biff(0x22, &[1, 0]), wide].concat();
    assert_eq!(text_of(&xls(&from_1904, 44634.0)), "Sheet ZIP 2026年3月15日 2026-03-15");
}

#[test]
fn encrypted_xls_is_locked() {
    let encrypted = xls(&biff(0x2f, &[0; 6]), 1.0);
    assert_eq!(read(&encrypted, 100), (String::new(), Some(ErrorKind::PermissionDenied)));
}

#[test]
fn compound_file_without_a_document_has_no_text() {
    assert_eq!(text_of(&compound_file(&[("Catalog", utf_16("thumbnail"))])), "");
}

/// Returns a document whose text is one piece, after the File Information Block with these flags (MS-DOC §2.5.1).
fn doc(text: &str, flags: u16) -> Vec<u8> {
    let characters = number(text.encode_utf16().count());
    let pieces =
        [&[2_u8][..], &number(16), &number(0), &characters, &[0; 2], &number(1024), &[0; 2]].concat();
    let mut stream = vec![0; 1024];
    put(&mut stream, 0, b"\xec\xa5\xc1\0");
    put(&mut stream, 0x0a, &flags.to_le_bytes());
    put(&mut stream, 0x4c, &characters);
    put(&mut stream, 0x1a6, &number(pieces.len()));
    stream.extend(utf_16(text));
    compound_file(&[("0Table", pieces), ("WordDocument", stream)])
}

/// Returns a workbook with further global records, the text "ZIP", and a number in the format 164.
fn xls(records: &[u8], value: f64) -> Vec<u8> {
    let globals = [biff(0x809, &[0, 6, 5, 0]), records.to_vec(), biff(0xe0, &[0, 0, 164, 0])].concat();
    let sheet =
        |at: usize| [biff(0x85, &[&number(at)[..], b"\0\0\x05\0Sheet"].concat()), biff(0x0a, &[])].concat();
    let stream = [
        globals.clone(),
        sheet(globals.len() + sheet(0).len()),
        biff(0x809, &[0, 6, 0x10, 0]),
        biff(0x204, b"\0\0\0\0\0\0\x03\0\0ZIP"),
        biff(0x203, &[&[0_u8, 0, 1, 0, 0, 0][..], &value.to_le_bytes()].concat()),
        biff(0x0a, &[]),
    ];
    compound_file(&[("Workbook", stream.concat())])
}

fn biff(kind: u16, data: &[u8]) -> Vec<u8> {
    [&kind.to_le_bytes()[..], &number(data.len())[..2], data].concat()
}

/// Returns a header, a sector for the allocation table, one for the directory, and eight for each stream (MS-CFB §2). Names must ascend.
fn compound_file(streams: &[(&str, Vec<u8>)]) -> Vec<u8> {
    let mut file = vec![0; 3 * 512 + streams.len() * 4096];
    put(&mut file, 0, b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1");
    put(&mut file, 24, &[0x3e, 3, 0xfffe, 9, 6].map(u16::to_le_bytes).concat());
    put(&mut file, 44, &[1, 1, 0, 4096, END_OF_CHAIN, 0, END_OF_CHAIN].map(u32::to_le_bytes).concat());
    file[80..1024].fill(0xff);
    put(&mut file, 512, &[0xffff_fffd, END_OF_CHAIN].map(u32::to_le_bytes).concat());
    let names = ["Root Entry"].into_iter().chain(streams.iter().map(|(name, _)| *name));
    for (entry, name) in file[1024..1536].chunks_mut(128).zip(names) {
        put(entry, 0, &utf_16(name));
        put(entry, 64, &number(2 * name.len() + 2));
        entry[68..80].fill(0xff);
    }
    file[1024 + 66] = 5;
    put(&mut file, 1024 + 76, &number(1));
    put(&mut file, 1024 + 116, &END_OF_CHAIN.to_le_bytes());
    for (position, (_, content)) in streams.iter().enumerate() {
        let entry = 1024 + 128 * (position + 1);
        let first = 2 + 8 * position;
        file[entry + 66] = 2;
        if position + 1 < streams.len() {
            put(&mut file, entry + 72, &number(position + 2));
        }
        put(&mut file, entry + 116, &[number(first), number(4096)].concat());
        for sector in first..first + 7 {
            put(&mut file, 512 + 4 * sector, &number(sector + 1));
        }
        put(&mut file, 512 + 4 * (first + 7), &END_OF_CHAIN.to_le_bytes());
        put(&mut file, 512 * (first + 1), content);
    }
    file
}

fn put(file: &mut [u8], at: usize, bytes: &[u8]) {
    file[at..at + bytes.len()].copy_from_slice(bytes);
}

fn number(value: usize) -> [u8; 4] {
    u32::try_from(value).expect("small").to_le_bytes()
}

fn utf_16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

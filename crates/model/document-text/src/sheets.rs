//! Writes the sheets of an Excel workbook as they are shown.

mod styles;

use std::collections::BTreeSet;
use std::io;

use jiff::civil::DateTime;
use office_oxide::xls::{self, XlsDocument};
use office_oxide::xlsx::{self, XlsxDocument};

use crate::text::Text;
pub(crate) use styles::Styles;

pub(crate) fn read_xlsx(workbook: &XlsxDocument, text: &mut Text<'_>) -> io::Result<()> {
    let mut cells = Cells { text, styles: Styles::of_xlsx(workbook), other_notations: BTreeSet::new() };
    for sheet in &workbook.worksheets {
        cells.push(&sheet.name)?;
        cells.push_all(sheet.header_footer.active(&sheet.name).iter().flatten())?;
        cells.push_all(&sheet.chart_text)?;
        for cell in sheet.rows.iter().flat_map(|row| &row.cells) {
            let style = cell.style_index.unwrap_or(0) as usize;
            if let xlsx::CellValue::Number(number) = &cell.value {
                cells.push_number(*number, style)?;
            } else if let xlsx::CellValue::Date(date) = &cell.value
                && let Ok(moment) = date.to_iso_string().parse::<DateTime>()
            {
                cells.push_number(cells.styles.days_until(moment), style)?;
            } else {
                cells.push(&workbook.format_cell_value(cell))?;
            }
        }
        for comment in sheet.comments.iter() {
            cells.push_all(comment.author.as_deref().into_iter().chain([comment.text.as_str()]))?;
        }
        cells.push_all(sheet.text_shapes.iter().map(|shape| &shape.text))?;
    }
    cells.push_all(&workbook.chart_text)?;
    cells.finish()
}

pub(crate) fn read_xls(workbook: &XlsDocument, styles: Styles, text: &mut Text<'_>) -> io::Result<()> {
    let mut cells = Cells { text, styles, other_notations: BTreeSet::new() };
    for sheet in &workbook.sheets {
        cells.push(&sheet.name)?;
        cells.push_all(&sheet.chart_text)?;
        for (value, style) in
            sheet.rows.iter().zip(&sheet.xf).flat_map(|(row, styles)| row.iter().zip(styles))
        {
            if let xls::CellValue::Number(number) = value {
                cells.push_number(*number, usize::from(*style))?;
            } else {
                cells.push(&value.as_text_cow())?;
            }
        }
        for comment in &sheet.comments {
            cells.push_all(comment.author.iter().chain([&comment.text]))?;
        }
    }
    cells.push_all(workbook.chart_text())?;
    cells.finish()
}

struct Cells<'a, 'b> {
    text: &'a mut Text<'b>,
    styles: Styles,
    /// How other regions show the numbers. They come last, so that they neither break a phrase nor displace a cell at the limit.
    other_notations: BTreeSet<String>,
}

impl Cells<'_, '_> {
    fn push(&mut self, words: &str) -> io::Result<()> {
        self.text.push(words)?;
        self.text.end_word();
        Ok(())
    }

    fn push_all(&mut self, pieces: impl IntoIterator<Item = impl AsRef<str>>) -> io::Result<()> {
        pieces.into_iter().try_for_each(|piece| self.push(piece.as_ref()))
    }

    fn push_number(&mut self, number: f64, style: usize) -> io::Result<()> {
        let notations = self.styles.notations(number, style);
        let (first, others) = notations.split_first().expect("invariant: a number has a notation");
        self.other_notations.insert(others.join(" "));
        self.push(first)
    }

    fn finish(mut self) -> io::Result<()> {
        let notations = std::mem::take(&mut self.other_notations);
        self.push_all(notations)
    }
}

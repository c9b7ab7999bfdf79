//! Draws each figure over the years, as small SVG line charts.

use super::{COLUMNS, Year};

/// Of sled and of fjall; readable on light and dark pages.
const COLOURS: [&str; 2] = ["#768390", "#3b82c4"];
const WIDTH: usize = 175;
const HEIGHT: u64 = 100;

pub(super) fn draw(series: &[Vec<Year>; 2]) -> String {
    let charts = Vec::from_iter((0..COLUMNS.len()).map(|column| chart(series, column))).concat();
    let ink = COLOURS[0];
    format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="720" height="350" viewBox="0 0 720 350" role="img"
 font-family="sans-serif" font-size="13" fill="{ink}">
<title>The cost of a delivery over the years</title>
{charts}<text x="50%" y="340" text-anchor="middle">Grey: sled. Blue: fjall</text>
</svg>
"#
    )
}

fn chart(series: &[Vec<Year>; 2], column: usize) -> String {
    let top = series.iter().flatten().map(|year| year[column]).fold(1, u64::max);
    let years = series[0].len().max(2);
    let point = |index: usize, year: &Year| {
        format!("{},{}", WIDTH * index / (years - 1), HEIGHT - HEIGHT * year[column] / top)
    };
    let lines = series.iter().zip(COLOURS).map(|(all, colour)| {
        let points = Vec::from_iter(all.iter().enumerate().map(|(index, year)| point(index, year))).join(" ");
        format!(r#"<polyline points="{points}" stroke="{colour}" stroke-width="2" fill="none"/>"#)
    });
    format!(
        r#"<g transform="translate({x} {y})"><text y="-12" font-weight="bold">{title}</text>
<path d="M0 0v{HEIGHT}h{WIDTH}" stroke="{ink}" opacity="0.4" fill="none"/><text y="{HEIGHT}" dy="16">Year 1</text>
<g text-anchor="end"><text x="-5" y="5">{top}</text><text x="-5" y="{HEIGHT}">0</text><text x="{WIDTH}" y="{HEIGHT}" dy="16">{years}</text></g>
{lines}</g>
"#,
        x = 55 + column % 3 * 240,
        y = 30 + column / 3 * 160,
        title = COLUMNS[column],
        ink = COLOURS[0],
        lines = Vec::from_iter(lines).concat()
    )
}

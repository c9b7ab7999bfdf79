//! Draws the results as an SVG bar chart, with one panel for each operation.

use super::Series;

/// Both colours have a contrast of about 4:1 on white and on a dark page, so the image needs no background.
pub(crate) const INK: &str = "#737c87";
pub(crate) const BAR: &str = "#2f81f7";
const PANEL_WIDTH: f64 = 240.0;
const MARGIN: f64 = 20.0;
const AXIS_Y: f64 = 190.0;
const BAR_HEIGHT_MAX: f64 = 135.0;

pub(super) fn draw(series: &[Series], cores: f64) -> String {
    let width = PANEL_WIDTH * series.len() as f64;
    let panels: String = series.iter().enumerate().map(draw_panel).collect();
    format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="245" viewBox="0 0 {width} 245" role="img"
 font-family="sans-serif" font-size="13" text-anchor="middle" fill="{INK}">
<title>Throughput by number of storage nodes</title>
{panels}<text x="50%" y="236">{cores} cores per storage node, messages of 8 KiB; median and range</text>
</svg>
"#
    )
}

fn draw_panel((index, (title, points)): (usize, &Series)) -> String {
    let (left, width) = (PANEL_WIDTH * index as f64 + MARGIN, PANEL_WIDTH - 2.0 * MARGIN);
    let step = width / points.len() as f64;
    let highest = points.iter().map(|point| point.max).fold(0.0, f64::max);
    let bars = points.iter().enumerate().map(|(index, point)| {
        let x = left + step * (index as f64 + 0.5);
        let [y, low, high] =
            [point.median, point.min, point.max].map(|rate| AXIS_Y - BAR_HEIGHT_MAX * rate / highest);
        format!(
            r#"<path d="M{x:.1} {AXIS_Y}V{y:.1}" stroke="{BAR}" stroke-width="{thickness:.0}"/>
<path d="M{x:.1} {low:.1}h-4h8h-4V{high:.1}h-4h8" stroke="{INK}" stroke-width="1.5" fill="none"/>
<text x="{x:.1}" y="{high:.1}" dy="-6" font-weight="bold">{rate:.0}</text>
<text x="{x:.1}" y="{AXIS_Y}" dy="18">{nodes} nodes</text>
"#,
            thickness = step * 0.6,
            rate = point.median,
            nodes = point.nodes,
        )
    });
    format!(
        r#"<text x="{middle}" y="20" font-size="15" font-weight="bold">{title} per second</text>
{bars}<path d="M{left} {AXIS_Y}h{width}" stroke="{INK}"/>
"#,
        middle = left + width / 2.0,
        bars = bars.collect::<String>(),
    )
}

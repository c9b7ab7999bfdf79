//! Draws the shares of the disks over time as an SVG line chart.

use std::collections::BTreeSet;

use super::Sample;
use crate::figures::scaling::plot::{BAR, INK};

const LEFT: u64 = 50;
const WIDTH: u64 = 650;
const AXIS_Y: u64 = 240;
const HEIGHT: u64 = 200;

pub(super) fn draw(samples: &[Sample]) -> String {
    let end = samples.last().map_or(0, |sample| sample.seconds).max(1);
    let shares = samples.iter().flat_map(|sample| sample.shares.values().copied());
    let top = shares.fold(1, u64::max).next_multiple_of(10);
    let x = |seconds| LEFT + WIDTH * seconds / end;
    let y = |percent| AXIS_Y - HEIGHT * percent / top;
    let mut elements = Vec::new();
    for percent in (0..=top).step_by(10) {
        let y = y(percent);
        elements.push(format!(
            r#"<path d="M{LEFT} {y}h{WIDTH}" stroke="{INK}" opacity="0.3"/>
<text x="{LEFT}" y="{y}" dx="-6" dy="4" text-anchor="end">{percent} %</text>"#
        ));
    }
    for minute in 0..=end / 60 {
        let x = x(minute * 60);
        elements.push(format!(r#"<text x="{x}" y="{AXIS_Y}" dy="18">{minute} min</text>"#));
    }
    for node in BTreeSet::from_iter(samples.iter().flat_map(|sample| sample.shares.keys())) {
        let point = |sample: &Sample| Some(format!("{},{}", x(sample.seconds), y(*sample.shares.get(node)?)));
        let points = Vec::from_iter(samples.iter().filter_map(point)).join(" ");
        let colour = if samples[0].shares.contains_key(node) { INK } else { BAR };
        elements.push(format!(
            r#"<polyline points="{points}" stroke="{colour}" stroke-width="1.5" fill="none"/>"#
        ));
    }
    format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="720" height="290" viewBox="0 0 720 290" role="img"
 font-family="sans-serif" font-size="13" text-anchor="middle" fill="{INK}">
<title>Used share of each disk while storage nodes are added</title>
<text x="50%" y="20" font-size="15" font-weight="bold">Used share of each disk</text>
{}
<text x="50%" y="282">Grey: the first three nodes. Blue: the nodes that are added while mail arrives</text>
</svg>
"#,
        elements.join("\n")
    )
}

//! Plots latency over time: one panel per workload, all with the same logarithmic latency axis.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;
use plotters::coord::Shift;
use plotters::prelude::*;

use super::phase::Interval;
use super::rows::Measured;
use crate::plot::COLORS;
use crate::summary::thousands;

const COLUMNS: usize = 2;
const PANEL: (u32, u32) = (480, 300);
/// Maximum number of points for which a line is drawn with markers. A longer line is drawn thin and without markers,
/// because they would overlap.
const MARKED_POINTS: usize = 60;
/// Lower (`SHORTEST_MS`) and upper (`LONGEST_MS`) end of the latency axis. Latencies outside this range are clamped.
const SHORTEST_MS: f64 = 0.1;
const LONGEST_MS: f64 = 60_000.0;

/// Latencies of one workload, with one point at the end of each interval.
struct Panel {
    title: String,
    /// Start of the fixed-rate phase, in seconds.
    paced_from: f64,
    seconds: f64,
    lines: [(&'static str, Vec<(f64, f64)>); 4],
}

/// Writes `<folder>/<name>.svg`.
pub fn draw(folder: &Path, name: &str, works: &[Measured]) -> Result<PathBuf> {
    let panels: Vec<Panel> = works.iter().map(Panel::of).collect();
    let path = folder.join(format!("{name}.svg"));
    fs::write(&path, svg(&panels)?)?;
    Ok(path)
}

impl Panel {
    fn of(measured: &Measured) -> Panel {
        let highest = &measured.highest.phase;
        let paced = &measured.paced.phase;
        let at = |from: f64, interval: &Interval, ms: f64| {
            (from + interval.end.as_secs_f64(), ms.clamp(SHORTEST_MS, LONGEST_MS))
        };
        let line = |ms: fn(&Interval) -> f64| {
            let phases = [(0.0, highest), (highest.seconds, paced)];
            let intervals = phases.into_iter().flat_map(|(from, phase)| phase.intervals.iter().map(move |i| (from, i)));
            let seen = intervals.filter(|(_, interval)| !interval.calls.latency_us.is_empty());
            seen.map(|(from, interval)| at(from, interval, ms(interval))).collect()
        };
        Panel {
            title: measured.work.to_string(),
            paced_from: highest.seconds,
            seconds: highest.seconds + paced.seconds,
            lines: [
                ("p50", line(|interval| interval.calls.ms(0.5))),
                ("p99", line(|interval| interval.calls.ms(0.99))),
                ("longest", line(|interval| interval.calls.max_latency_ms())),
                ("longest from its start", line(|interval| interval.calls.response_time_ms(1.0))),
            ],
        }
    }

    fn draw(&self, area: &DrawingArea<SVGBackend<'_>, Shift>) -> Result<()> {
        let title = format!("{}: highest rate, then 70% of it", self.title);
        let mut chart = ChartBuilder::on(area)
            .caption(title, ("sans-serif", 14))
            .margin(8)
            .margin_right(20)
            .x_label_area_size(34)
            .y_label_area_size(56)
            .build_cartesian_2d(0.0..self.seconds.max(1.0), (SHORTEST_MS..LONGEST_MS).log_scale())?;
        let mut mesh = chart.configure_mesh();
        mesh.light_line_style(WHITE).x_desc("seconds").y_desc("ms").y_labels(6);
        mesh.x_label_formatter(&|x| thousands(*x)).y_label_formatter(&|y| thousands(*y)).draw()?;
        let border = [(self.paced_from, SHORTEST_MS), (self.paced_from, LONGEST_MS)];
        chart.draw_series(LineSeries::new(border, BLACK.mix(0.4)))?;
        for ((name, points), color) in self.lines.iter().zip(COLORS) {
            let (width, mark) = if points.len() > MARKED_POINTS { (1, 0) } else { (2, 2) };
            let line = LineSeries::new(points.iter().copied(), color.stroke_width(width)).point_size(mark);
            let key = move |(x, y)| PathElement::new(vec![(x, y), (x + 18, y)], color.stroke_width(2));
            chart.draw_series(line)?.label(*name).legend(key);
        }
        // Put the legend in the lower left corner. That corner is empty, because each workload starts at the maximum
        // rate, where latencies are high.
        let place = SeriesLabelPosition::LowerLeft;
        chart.configure_series_labels().position(place).background_style(WHITE.mix(0.8)).draw()?;
        Ok(())
    }
}

fn svg(panels: &[Panel]) -> Result<String> {
    let rows = panels.len().div_ceil(COLUMNS).max(1);
    let columns = panels.len().clamp(1, COLUMNS);
    let mut text = String::new();
    {
        let size = (PANEL.0 * columns as u32, PANEL.1 * rows as u32);
        let area = SVGBackend::with_string(&mut text, size).into_drawing_area();
        area.fill(&WHITE)?;
        for (panel, place) in panels.iter().zip(area.split_evenly((rows, columns))) {
            panel.draw(&place)?;
        }
        area.present()?;
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn svg_has_a_titled_panel_for_each_workload() {
        let panel = |title: &str| Panel {
            title: title.to_owned(),
            paced_from: 60.0,
            seconds: 180.0,
            lines: ["p50", "p99", "longest", "own"].map(|name| (name, vec![(10.0, 2.0), (70.0, 4.0)])),
        };
        let svg = svg(&[panel("128Bx1"), panel("64KiBx8"), panel("backlog")]).unwrap();
        for text in ["128Bx1: highest", "64KiBx8: highest", "backlog: highest", "longest", "seconds"] {
            assert!(svg.contains(text), "{text} is missing");
        }
    }
}

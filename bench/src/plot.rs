//! Draws line charts as SVG, with a logarithmic x axis.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;
use plotters::prelude::*;

use crate::summary::thousands;

const SIZE: (u32, u32) = (720, 400);
/// Colours from the Okabe-Ito palette, which colour-blind readers can distinguish.
pub const COLORS: [RGBColor; 4] =
    [RGBColor(0, 114, 178), RGBColor(213, 94, 0), RGBColor(0, 158, 115), RGBColor(204, 121, 167)];

/// A chart with several lines over a shared x axis.
#[derive(Debug, Clone)]
pub struct Plot {
    name: String,
    title: String,
    x: String,
    y: String,
    lines: Vec<(String, Vec<(f64, f64)>)>,
}

impl Plot {
    /// Creates an empty plot. `name` is the file name; `x` and `y` are the axis labels, `y` including its unit.
    pub fn new(name: &str, title: &str, x: &str, y: &str) -> Plot {
        Plot { name: name.into(), title: title.into(), x: x.into(), y: y.into(), lines: Vec::new() }
    }

    /// Adds a point to the named line, creating the line if needed. `x` must be above 0.
    pub fn add(&mut self, line: &str, x: f64, y: f64) {
        match self.lines.iter_mut().find(|(name, _)| name == line) {
            Some((_, points)) => points.push((x, y)),
            None => self.lines.push((line.into(), vec![(x, y)])),
        }
    }

    /// Writes `<folder>/<name>.svg`.
    pub fn draw(&self, folder: &Path) -> Result<PathBuf> {
        let path = folder.join(format!("{}.svg", self.name));
        fs::write(&path, self.svg()?)?;
        Ok(path)
    }

    fn svg(&self) -> Result<String> {
        let points = || self.lines.iter().flat_map(|(_, points)| points);
        // The measured x values become the axis ticks. All lines have the same x values.
        let tried: Vec<f64> = self.lines.iter().take(1).flat_map(|(_, points)| points).map(|(x, _)| *x).collect();
        let least = points().map(|(x, _)| *x).fold(f64::INFINITY, f64::min);
        let most = |axis: fn(&(f64, f64)) -> f64| points().map(axis).fold(f64::MIN_POSITIVE, f64::max);
        let mut text = String::new();
        {
            let area = SVGBackend::with_string(&mut text, SIZE).into_drawing_area();
            area.fill(&WHITE)?;
            let x = (least..most(|(x, _)| *x)).log_scale().with_key_points(tried);
            let y = 0.0..most(|(_, y)| *y) * 1.1;
            let mut chart = ChartBuilder::on(&area)
                .caption(&self.title, ("sans-serif", 18))
                .margin(12)
                // Leave space for the last tick label, which is centred on the right edge.
                .margin_right(28)
                .x_label_area_size(44)
                .y_label_area_size(60)
                .build_cartesian_2d(x, y)?;
            let mut mesh = chart.configure_mesh();
            mesh.light_line_style(WHITE).x_desc(&self.x).y_desc(&self.y);
            mesh.x_label_formatter(&|x| thousands(*x)).y_label_formatter(&|y| thousands(*y)).draw()?;
            for ((name, points), color) in self.lines.iter().zip(COLORS.into_iter().cycle()) {
                let line = LineSeries::new(points.iter().copied(), color.stroke_width(2)).point_size(3);
                let key = move |(x, y)| PathElement::new(vec![(x, y), (x + 18, y)], color.stroke_width(2));
                chart.draw_series(line)?.label(name).legend(key);
            }
            // Put the legend in the free corner: upper left for rising lines, upper right for falling ones.
            let falls =
                self.lines.iter().any(|(_, points)| points.first().map(|(_, y)| *y) > points.last().map(|(_, y)| *y));
            let labels = if falls { SeriesLabelPosition::UpperRight } else { SeriesLabelPosition::UpperLeft };
            chart.configure_series_labels().position(labels).background_style(WHITE.mix(0.8)).draw()?;
            area.present()?;
        }
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plot_svg_contains_lines_labels_and_legend() {
        let mut plot = Plot::new("cost", "What it costs", "rooms", "MiB");
        for (x, y) in [(10.0, 60.0), (10_000.0, 90.0)] {
            plot.add("host", x, y);
            plot.add("gateway", x, y / 3.0);
        }
        let svg = plot.svg().unwrap();
        for text in ["What it costs", "rooms", "MiB", "host", "gateway", "10,000"] {
            assert!(svg.contains(text), "{text} is missing");
        }
        let is_line = |element: &&str| element.starts_with("polyline") && element.contains("stroke-width=\"2\"");
        assert_eq!(svg.split('<').filter(is_line).count(), 2 + 2, "each line, and its key");
    }
}

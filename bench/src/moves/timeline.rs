//! Plots the writers' latency for each second of the run. Vertical lines separate the phases of the run.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};
use plotters::prelude::*;

use super::Phase;
use crate::plot::COLORS;
use crate::summary::thousands;
use crate::writers::Call;

const SIZE: (u32, u32) = (960, 400);
const TITLE: &str = "Quiet, growth from 3 to 5 hosts, three replacements, quiet";
/// Name and latency quantile of each line in the plot.
const LINES: [(&str, f64); 3] = [("p50", 0.5), ("p99", 0.99), ("longest", 1.0)];

pub fn svg<'a>(phases: &[Phase], calls: impl Iterator<Item = &'a Call>) -> Result<String> {
    let start = phases.first().context("the run has no phase")?.time.start;
    let ends: Vec<f64> = phases.iter().map(|phase| (phase.time.end - start).as_secs_f64()).collect();
    let mut seconds: BTreeMap<u64, Vec<Duration>> = BTreeMap::new();
    for call in calls.filter(|call| phases.iter().any(|phase| phase.time.contains(&call.began))) {
        seconds.entry((call.began - start).as_secs()).or_default().push(call.took);
    }
    seconds.values_mut().for_each(|durations| durations.sort());
    let ms = |sorted: &[Duration], quantile: f64| {
        sorted[((sorted.len() - 1) as f64 * quantile).ceil() as usize].as_secs_f64() * 1e3
    };
    let top = seconds.values().map(|sorted| ms(sorted, 1.0)).fold(1.0, f64::max) * 1.1;
    let mut text = String::new();
    {
        let area = SVGBackend::with_string(&mut text, SIZE).into_drawing_area();
        area.fill(&WHITE)?;
        let mut chart = ChartBuilder::on(&area)
            .caption(TITLE, ("sans-serif", 18))
            .margin(12)
            .margin_right(28)
            .x_label_area_size(44)
            .y_label_area_size(60)
            .build_cartesian_2d(0.0..ends.iter().copied().fold(1.0, f64::max), 0.0..top)?;
        let mut mesh = chart.configure_mesh();
        mesh.disable_x_mesh().light_line_style(WHITE).x_desc("seconds").y_desc("latency of a send, ms");
        mesh.x_label_formatter(&|x| thousands(*x)).y_label_formatter(&|y| thousands(*y)).draw()?;
        for end in ends {
            chart.draw_series(LineSeries::new([(end, 0.0), (end, top)], BLACK.mix(0.4)))?;
        }
        for ((name, quantile), color) in LINES.into_iter().zip(COLORS) {
            let points = seconds.iter().map(|(second, sorted)| (*second as f64, ms(sorted, quantile)));
            let key = move |(x, y)| PathElement::new(vec![(x, y), (x + 18, y)], color.stroke_width(2));
            chart.draw_series(LineSeries::new(points, color.stroke_width(2)))?.label(name).legend(key);
        }
        let place = SeriesLabelPosition::UpperLeft;
        chart.configure_series_labels().position(place).background_style(WHITE.mix(0.8)).draw()?;
        area.present()?;
    }
    Ok(text)
}

//! Plots the commit latency against the number of slow followers.

use plotters::prelude::*;
use plotters::style::text_anchor::HPos;
use quorate_lab::math::latency::{Fleet, LatencyRow};

use super::style::{
    Axis, COLOURS, FAINT, HEADER, RED, axes, dashes, font, label, line, point, sheet,
};
use super::{COMMITS, PlotError};

const SERVERS: u64 = 5;
const MILLISECOND: f64 = 1e6;

/// Measures a cluster for each number of slow followers. Round trips take 10 ms and disk writes 1
/// ms, or ten times that at slow followers.
pub(super) fn measure(seed: u64) -> Vec<LatencyRow> {
    let fleet = |slow| Fleet {
        servers: SERVERS,
        slow,
        factor: 10.0,
        round_trip: 10.0 * MILLISECOND,
        fsync: MILLISECOND,
    };
    (0..SERVERS).map(|slow| LatencyRow::of(fleet(slow), COMMITS, seed)).collect()
}

pub(super) fn draw(rows: &[LatencyRow]) -> Result<String, PlotError> {
    let title = "Commit latency of five servers: what a slow minority costs, and a slow majority";
    let subtitle = format!(
        "bars: formula; points: {COMMITS} simulated commits each, with 95 % intervals; \
                 RTT 10 ms, disk 1 ms, slow servers ten times that"
    );

    sheet((1_000, 520), title, &subtitle, |area| {
        let (_, below) = area.split_vertically(HEADER);
        let slow: Vec<f64> = rows.iter().map(|row| row.fleet.slow as f64).collect();
        let x = Axis {
            name: "slow followers, of four",
            range: -0.4..4.5,
            marks: &slow,
            mark: &|slow| format!("{slow}"),
        };
        let y = Axis {
            name: "commit latency, in ms",
            range: 8.0..250.0,
            marks: &[10.0, 20.0, 50.0, 100.0, 200.0],
            mark: &|time| format!("{time}"),
        };
        let mut chart = axes(&below, &x, x.range.clone(), &y)?;

        let majority = [(2.5, y.range.start), (2.5, y.range.end)];
        dashes(&mut chart, &majority, RED.stroke_width(2))?;
        let left = "a quorum is fast";
        let right = "every quorum waits for a slow one";
        label(&mut chart, left, (2.46, 210.0), font(15, FAINT, HPos::Right))?;
        label(&mut chart, right, (2.54, 210.0), font(15, RED, HPos::Left))?;

        let [blue, orange, _] = COLOURS;
        let ms = |ticks: f64| ticks / MILLISECOND;
        for (row, slow) in rows.iter().zip(&slow) {
            let percentiles = [
                (blue, row.p50_by_formula, row.p50, 1.0 / 1.13),
                (orange, row.p99_by_formula, row.p99, 1.13),
            ];
            for (colour, formula, measured, beside) in percentiles {
                let bar = [slow - 0.22, slow + 0.22].map(|x| (x, ms(formula)));
                line(&mut chart, bar.into_iter(), colour.stroke_width(3))?;
                let measured = measured.times(1.0 / MILLISECOND);
                point(&mut chart, *slow, measured, colour, true, y.range.start)?;
                let text = format!("{:.1}", ms(formula));
                let at = (*slow, ms(formula) * beside);
                label(&mut chart, &text, at, font(14, colour, HPos::Center))?;
            }
        }

        let Some(last) = rows.last() else { return Ok(()) };
        label(&mut chart, "p50", (4.25, ms(last.p50_by_formula)), font(16, blue, HPos::Left))?;
        label(&mut chart, "p99", (4.25, ms(last.p99_by_formula)), font(16, orange, HPos::Left))
    })
}

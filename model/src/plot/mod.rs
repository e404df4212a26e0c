//! Draws the figures of `docs/internals/math.md`. They have their own background, so they are readable on a
//! dark page too. The seed determines every byte.

mod jitter;
mod latency;
mod quorum;
mod style;

use std::io;

use plotters::prelude::DrawingAreaErrorKind;

/// A figure.
pub struct Figure {
    /// The name of the figure's file.
    pub file: &'static str,
    /// The content of the file.
    pub svg: String,
}

/// Why a figure could not be drawn.
pub type PlotError = DrawingAreaErrorKind<io::Error>;

/// The number of runs behind each point in the figures about elections.
pub(crate) const ELECTIONS: usize = 1_000;

/// The number of commits behind each point in the figure about latency.
pub(crate) const COMMITS: usize = 4_000;

/// Measures and draws all figures.
///
/// # Errors
/// If something cannot be placed on the drawing.
pub fn figures(seed: u64) -> Result<Vec<Figure>, PlotError> {
    let elections = jitter::measure(seed);
    let commits = latency::measure(seed);

    Ok(vec![
        Figure { file: "quorum.svg", svg: quorum::draw()? },
        Figure { file: "split-votes.svg", svg: jitter::draw_splits(&elections)? },
        Figure { file: "time-to-leader.svg", svg: jitter::draw_times(&elections)? },
        Figure { file: "commit-latency.svg", svg: latency::draw(&commits)? },
    ])
}

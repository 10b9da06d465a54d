//! Plots as text how the probability of a failure rises during its run.

use std::time::Duration;

use super::FailureEstimate;
use crate::support::span;

/// The height of the plot in lines.
const HEIGHT: usize = 8;

/// The width of a bar in columns.
const WIDTH: usize = 2;

/// Plots the probability of the failure as one bar for each moment, and marks the moment at the index `marked`.
pub(crate) fn plot(curve: &[FailureEstimate], marked: Option<usize>) -> String {
    const PARTS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let mut text = String::new();
    for row in (0..HEIGHT).rev() {
        let label = match row {
            0 => "  0 % ",
            _ if row == HEIGHT - 1 => "100 % ",
            _ if row == HEIGHT / 2 => " 50 % ",
            _ => "      ",
        };
        text.push_str(&format!("{label}│"));
        for moment in curve {
            // Rounded up, so that a rare failure is visible.
            let eighths = (moment.probability() * (8 * HEIGHT) as f64).ceil() as usize;
            let part = PARTS[eighths.saturating_sub(8 * row).min(8)];
            text.extend(std::iter::repeat_n(part, WIDTH));
        }
        text.push('\n');
    }
    text.push_str(&format!("      └{}\n", "─".repeat(WIDTH * curve.len())));
    let end = span(Duration::from_nanos(curve.last().map_or(0, |moment| moment.at_ns)));
    let gap = (WIDTH * curve.len()).saturating_sub(1 + end.chars().count()).max(1);
    text.push_str(&format!("       0{}{end}\n", " ".repeat(gap)));
    if let Some(marked) = marked {
        text.push_str(&format!("       {}▲ here\n", " ".repeat(WIDTH * marked)));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_height_of_a_bar_is_the_probability() {
        let moment = |at_ns, failed| FailureEstimate { at_ns, kept: 0, futures: 100, failed };
        let curve = [moment(0, 0), moment(500_000_000, 50), moment(1_000_000_000, 100)];
        let text = plot(&curve, Some(1));
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0], "100 % │    ██");
        assert_eq!(lines[4], "      │  ████");
        assert_eq!(lines[7], "  0 % │  ████");
        assert_eq!(lines[9], "       0  1 s");
        assert_eq!(lines[10], "         ▲ here");
        assert!(plot(&[moment(0, 1)], None).contains('▁'), "one in a hundred is visible");
    }
}

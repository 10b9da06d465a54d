//! Output of the experiments in each system's `benches/`: Markdown tables and at most one SVG picture, separated by
//! blank lines. `cargo xtask figure` copies them into the manual.

use std::fmt::Write;

/// Prints the head of a table; the caller prints its rows. `head` has the titles of the columns, separated by ` | `.
/// Columns are aligned right, unless their title begins with `<`.
pub fn table(head: &str) {
    let align = |title: &str| if title.starts_with('<') { " --- |" } else { " ---: |" };
    let titles: Vec<&str> = head.split(" | ").map(|title| title.trim_start_matches('<')).collect();
    println!("\n| {} |\n|{}", titles.join(" | "), head.split(" | ").map(align).collect::<String>());
}

/// Measured values, in ascending order.
#[derive(Clone, Debug)]
pub struct Sample(Vec<f64>);

impl FromIterator<f64> for Sample {
    fn from_iter<I: IntoIterator<Item = f64>>(values: I) -> Sample {
        let mut values = Vec::from_iter(values);
        assert!(!values.is_empty(), "the experiment measured nothing");
        values.sort_by(f64::total_cmp);
        Sample(values)
    }
}

impl Sample {
    /// Returns the value of the nearest rank: 0.5 is the median, 1 the maximum.
    pub fn quantile(&self, share: f64) -> f64 {
        self.0[(share * (self.0.len() - 1) as f64).round() as usize]
    }

    /// Returns the arithmetic mean.
    pub fn mean(&self) -> f64 {
        self.0.iter().sum::<f64>() / self.0.len() as f64
    }

    /// Returns the cumulative distribution, in percent.
    pub fn distribution(&self, name: impl Into<String>) -> Line {
        let points = (0..=100).map(f64::from).map(|percent| [self.quantile(percent / 100.0), percent]);
        Line { name: name.into(), points: points.collect() }
    }
}

/// A line of a chart.
#[derive(Debug)]
pub struct Line {
    /// Its name in the legend. Like all labels, it must contain no markup.
    pub name: String,
    /// Pairs of x and y.
    pub points: Vec<[f64; 2]>,
}

/// An axis, which reaches from its first tick to its last.
#[derive(Debug)]
pub struct Axis {
    label: &'static str,
    ticks: Vec<f64>,
    scale: fn(f64) -> f64,
}

impl Axis {
    /// Creates a linear axis from 0 to `max`.
    pub fn linear(label: &'static str, max: f64) -> Axis {
        Axis { label, ticks: (0..=4).map(|tick| max * f64::from(tick) / 4.0).collect(), scale: |value| value }
    }

    /// Creates a logarithmic axis with these ascending ticks.
    pub fn logarithmic(label: &'static str, ticks: &[f64]) -> Axis {
        Axis { label, ticks: ticks.to_vec(), scale: f64::ln }
    }

    /// Returns the position of a value, clamped to `0..=1`.
    fn position(&self, value: f64) -> f64 {
        let [min, max, value] = [self.ticks[0], self.ticks[self.ticks.len() - 1], value].map(self.scale);
        ((value - min) / (max - min)).clamp(0.0, 1.0)
    }
}

/// A line chart.
#[derive(Debug)]
pub struct Chart {
    /// The horizontal axis.
    pub x: Axis,
    /// The vertical axis.
    pub y: Axis,
    /// Its lines. Colours repeat after six.
    pub lines: Vec<Line>,
}

const COLOURS: [&str; 6] = ["#4e79a7", "#f28e2b", "#59a14f", "#e15759", "#76b7b2", "#b07aa1"];
const CHART_HEIGHT: usize = 280;

/// Prints a picture with these charts, one below the other.
pub fn picture(charts: &[Chart]) {
    println!("\n{}", svg(charts));
}

fn svg(charts: &[Chart]) -> String {
    let height = CHART_HEIGHT * charts.len();
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 860 {height}' font-family='sans-serif' font-size='11'>\n\
         <rect width='860' height='{height}' fill='white'/>\n"
    );
    for (index, chart) in charts.iter().enumerate() {
        _ = writeln!(svg, "<g transform='translate(0 {})'>\n{}</g>", index * CHART_HEIGHT, chart.svg());
    }
    svg + "</svg>"
}

impl Chart {
    /// Draws the chart into x = 60..560 and y = 30..230, with its legend on the right.
    fn svg(&self) -> String {
        let x = |value| 60.0 + 500.0 * self.x.position(value);
        let y = |value| 230.0 - 200.0 * self.y.position(value);
        let mut svg = format!(
            "<text x='60' y='18'>{}</text><text x='310' y='264' text-anchor='middle'>{}</text>\n",
            self.y.label, self.x.label
        );
        for &tick in &self.x.ticks {
            _ = write!(svg, "<path d='M{:.1} 30V230' stroke='#ddd'/>", x(tick));
            _ = writeln!(svg, "<text x='{:.1}' y='245' text-anchor='middle'>{tick}</text>", x(tick));
        }
        for &tick in &self.y.ticks {
            _ = write!(svg, "<path d='M60 {:.1}H560' stroke='#ddd'/>", y(tick));
            _ = writeln!(svg, "<text x='54' y='{:.1}' text-anchor='end'>{tick}</text>", y(tick) + 4.0);
        }
        for (index, (line, colour)) in self.lines.iter().zip(COLOURS.iter().cycle()).enumerate() {
            let points = line.points.iter().map(|point| format!("{:.1},{:.1}", x(point[0]), y(point[1])));
            let points = points.collect::<Vec<_>>().join(" ");
            _ = writeln!(
                svg,
                "<polyline points='{points}' fill='none' stroke='{colour}' stroke-width='1.5'/>"
            );
            _ = writeln!(svg, "<text x='575' y='{}' fill='{colour}'>{}</text>", 40 + 16 * index, line.name);
        }
        svg
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_is_sorted_and_summarised() {
        let sample = Sample::from_iter([400.0, 20.0, 10.0, 100.0, 30.0]);
        assert_eq!([0.0, 0.5, 1.0].map(|share| sample.quantile(share)), [10.0, 30.0, 400.0]);
        assert_eq!(sample.mean(), 112.0);
    }

    #[test]
    fn points_are_scaled_and_stay_inside_the_chart() {
        let line = Line { name: "a".into(), points: vec![[1.0, 0.0], [10.0, 25.0], [1e9, 200.0]] };
        let x = Axis::logarithmic("x", &[1.0, 100.0]);
        let svg = svg(&[Chart { x, y: Axis::linear("y", 100.0), lines: vec![line] }]);
        assert!(svg.contains("points='60.0,230.0 310.0,180.0 560.0,30.0'"), "{svg}");
        assert!(!svg.contains("\n\n"), "a blank line would end the picture");
    }
}

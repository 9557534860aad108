//! One panel of the figure: a chart of plotters with the shared columns, and the marks for each kind of reading.

use super::scale::Scale;
use crate::records::measurement::Measurement;
use itertools::Itertools;
use plotters::coord::Shift;
use plotters::element::DashedPathElement;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

/// The room left of the columns, right of them, and both together.
pub(super) const LABEL_WIDTH: u32 = 104;
pub(super) const LEGEND_WIDTH: u32 = 166;
pub(super) const MARGINS: u32 = LABEL_WIDTH + LEGEND_WIDTH;
const TITLE_HEIGHT: u32 = 28;
const CURVE_HEIGHT: u32 = 16;
const AXIS_HEIGHT: u32 = 26;
/// The series of a panel are this share of a column apart, so that their samples do not hide each other.
const SERIES_DISTANCE: f64 = 0.09;
pub(in crate::report::experiment) const INK: RGBColor = RGBColor(30, 34, 40);
pub(in crate::report::experiment) const GRID: RGBColor = RGBColor(228, 230, 234);
const TARGET: RGBColor = RGBColor(200, 30, 30);
const ACCEPTABLE: RGBAColor = RGBAColor(0, 158, 115, 0.1);

pub(in crate::report::experiment) type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;
pub(in crate::report::experiment) type Drawn<T = ()> =
    Result<T, DrawingAreaErrorKind<std::io::Error>>;

/// The horizontal axis, with an entry in each list for each variant.
pub(super) struct Columns {
    pub labels: Vec<String>,
    pub curves: Vec<String>,
    pub is_acceptable: Vec<bool>,
    /// The width of the whole figure.
    pub width: u32,
}

/// A value for each column, and optionally the samples behind it.
pub(super) struct Series {
    pub name: String,
    pub color: RGBColor,
    pub values: Vec<Measurement>,
    pub samples: Vec<Vec<Measurement>>,
}

pub(super) struct Panel<'a, 'b> {
    chart: ChartContext<'a, SVGBackend<'b>, Cartesian2d<Scale, Scale>>,
    columns: &'a Columns,
}

pub(in crate::report::experiment) fn font(size: u32) -> TextStyle<'static> {
    ("sans-serif", size).into_font().color(&INK)
}

impl Columns {
    pub(crate) fn column_width(&self) -> u32 {
        (self.width - MARGINS) / self.labels.len() as u32
    }

    /// Returns the height of a panel besides its plot.
    pub(crate) fn panel_margin(&self) -> u32 {
        let has_curves = self.curves.iter().any(|curve| !curve.is_empty());
        TITLE_HEIGHT + AXIS_HEIGHT + if has_curves { CURVE_HEIGHT } else { 0 }
    }

    fn right_edge(&self) -> f64 {
        self.labels.len() as f64 - 0.5
    }
}

impl Series {
    pub(crate) fn all_values(&self) -> impl Iterator<Item = f64> {
        self.values
            .iter()
            .chain(self.samples.iter().flatten())
            .filter_map(|reading| reading.value())
    }
}

impl<'a, 'b: 'a> Panel<'a, 'b> {
    pub fn new(
        area: &'a Area<'b>,
        title: &str,
        columns: &'a Columns,
        y: Scale,
        y_label: &dyn Fn(&f64) -> String,
    ) -> Drawn<Self> {
        let bold = ("sans-serif", 17, FontStyle::Bold).into_font().color(&INK);
        area.draw_text(title, &bold, (LABEL_WIDTH as i32, 8))?;
        let (count, width) = (columns.labels.len(), f64::from(columns.width - MARGINS));
        // plotters draws a legend inside the plot, so the axis has room for it.
        let x = Scale::places(count, f64::from(LEGEND_WIDTH) * count as f64 / width);
        let (top, (bottom, ceiling)) = (
            columns.panel_margin() - AXIS_HEIGHT,
            (y.range.start, y.range.end),
        );
        let mut chart = ChartBuilder::on(area)
            .margin_top(top)
            .x_label_area_size(AXIS_HEIGHT)
            .y_label_area_size(LABEL_WIDTH)
            .build_cartesian_2d(x, y)?;
        chart
            .configure_mesh()
            .disable_x_mesh()
            .bold_line_style(GRID)
            .axis_style(RGBColor(150, 154, 160))
            .label_style(font(15))
            .x_label_formatter(&|place| columns.labels[*place as usize].clone())
            .y_label_formatter(y_label)
            .draw()?;
        // The grid ends with the columns.
        let margin = [
            (columns.right_edge(), bottom),
            (columns.right_edge() + count as f64, ceiling),
        ];
        chart.draw_series([Rectangle::new(margin, WHITE.filled())])?;
        let acceptable = columns
            .is_acceptable
            .iter()
            .positions(|is_acceptable| *is_acceptable);
        chart.draw_series(acceptable.map(|place| {
            Rectangle::new(
                [(place as f64 - 0.5, bottom), (place as f64 + 0.5, ceiling)],
                ACCEPTABLE.filled(),
            )
        }))?;
        let mut first = 0;
        for curve in columns.curves.chunk_by(|a, b| a == b) {
            let left = f64::from(LABEL_WIDTH) + first as f64 * width / count as f64;
            if !curve[0].is_empty() {
                area.draw_text(&curve[0], &font(15), (left as i32 + 4, TITLE_HEIGHT as i32))?;
            }
            if first > 0 {
                chart.draw_series([PathElement::new(
                    [(first as f64 - 0.5, bottom), (first as f64 - 0.5, ceiling)],
                    INK,
                )])?;
            }
            first += curve.len();
        }
        Ok(Self { chart, columns })
    }

    /// Draws a box with two lines of text around a point.
    pub(crate) fn tile(
        &mut self,
        (x, y): (f64, f64),
        (fill, ink): (RGBColor, RGBColor),
        lines: [String; 2],
    ) -> Drawn {
        self.chart.draw_series([Rectangle::new(
            [(x - 0.485, y - 0.46), (x + 0.485, y + 0.46)],
            fill.filled(),
        )])?;
        let places = if lines[1].is_empty() {
            vec![(0.0, 14)]
        } else {
            vec![(0.2, 14), (-0.22, 12)]
        };
        let texts = lines.into_iter().zip(places).map(|(line, (offset, size))| {
            Text::new(
                line,
                (x, y + offset),
                font(size)
                    .color(&ink)
                    .pos(Pos::new(HPos::Center, VPos::Center)),
            )
        });
        self.chart.draw_series(texts).map(drop)
    }

    /// Writes a text at the top of each column.
    pub(super) fn head_columns(&mut self, texts: impl Iterator<Item = String>) -> Drawn {
        let top = self.chart.y_range().end;
        let style = font(14).pos(Pos::new(HPos::Center, VPos::Top));
        let texts = texts.enumerate().map(|(place, text)| {
            EmptyElement::at((place as f64, top)) + Text::new(text, (0, 4), style.clone())
        });
        self.chart.draw_series(texts).map(drop)
    }

    /// Draws the series, their legend, and a named line for each target.
    pub fn plot(&mut self, all: &[Series], targets: &[(f64, String)]) -> Drawn {
        for (limit, name) in targets {
            let line = [(-0.5, *limit), (self.columns.right_edge(), *limit)];
            self.chart
                .draw_series([DashedPathElement::new(line, 7, 5, TARGET.stroke_width(2))])?;
            let style = font(14)
                .color(&TARGET)
                .pos(Pos::new(HPos::Left, VPos::Bottom));
            self.chart.draw_series([
                EmptyElement::at(line[0]) + Text::new(name.clone(), (4, -2), style)
            ])?;
        }
        if all.iter().flat_map(Series::all_values).next().is_none() {
            let (x, y) = (self.columns.right_edge() / 2.0 - 0.25, self.chart.y_range());
            let style = font(16).pos(Pos::new(HPos::Center, VPos::Center));
            return self
                .chart
                .draw_series([Text::new(
                    "not measured",
                    (x, y.start.midpoint(y.end)),
                    style,
                )])
                .map(drop);
        }
        for (index, series) in all.iter().enumerate() {
            self.series(
                series,
                (index as f64 - (all.len() - 1) as f64 / 2.0) * SERIES_DISTANCE,
            )?;
        }
        let position =
            SeriesLabelPosition::Coordinate((self.columns.width - MARGINS) as i32 + 2, 0);
        self.chart
            .configure_series_labels()
            .position(position)
            .margin(6)
            .legend_area_size(20)
            .background_style(WHITE)
            .label_font(font(15))
            .draw()
    }

    fn series(&mut self, series: &Series, offset: f64) -> Drawn {
        let color = series.color;
        let points = series
            .values
            .iter()
            .enumerate()
            .filter_map(|(place, reading)| {
                Some((place, *reading, (place as f64 + offset, reading.value()?)))
            });
        let points = Vec::from_iter(points);
        for ((left, first, from), (right, second, to)) in points.iter().tuple_windows() {
            if self.columns.curves[*left] != self.columns.curves[*right] {
                continue;
            }
            if first.is_measured() && second.is_measured() {
                self.chart
                    .draw_series([PathElement::new([*from, *to], color.stroke_width(2))])?;
            } else {
                self.chart.draw_series([DashedPathElement::new(
                    [*from, *to],
                    3,
                    4,
                    color.stroke_width(2),
                )])?;
            }
        }
        for (place, samples) in series.samples.iter().enumerate() {
            for sample in samples {
                self.mark(place as f64 + offset, *sample, color.mix(0.6), 3)?;
            }
        }
        for (_, reading, (x, _)) in points {
            self.mark(x, reading, color.mix(1.0), 4)?;
        }
        let entry = self
            .chart
            .draw_series(std::iter::empty::<Circle<(f64, f64), i32>>())?;
        entry
            .label(&series.name)
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 14, y)], color.stroke_width(3)));
        Ok(())
    }

    fn mark(&mut self, x: f64, reading: Measurement, color: RGBAColor, radius: i32) -> Drawn {
        match reading {
            Measurement::Measured(y) => self
                .chart
                .draw_series([Circle::new((x, y), radius, color.filled())])
                .map(drop),
            Measurement::AtLeast(y) => self
                .chart
                .draw_series([TriangleMarker::new((x, y), radius + 2, color.filled())])
                .map(drop),
            Measurement::Predicted(y) => {
                let ring = [WHITE.filled(), color.stroke_width(2)]
                    .map(|style| Circle::new((x, y), radius, style));
                self.chart.draw_series(ring).map(drop)
            }
            // No panel has upper bounds.
            Measurement::AtMost(_) | Measurement::Missing(_) => Ok(()),
        }
    }
}

//! SVG drawing primitives for all plots and diagrams. [`Plot::draw`] provides a [`Canvas`] with lines, bars, dots
//! and text, as well as legends and grid lines for an [`Axis`].
//!
//! Each shape is a `maud` template. Its [`Color`] is a CSS class, so that it follows the reader's light or dark theme.

mod axis;
mod colors;

pub use axis::Axis;
pub use colors::Color;
pub use colors::STYLE;

use maud::{Html, html};

#[derive(Clone, Debug, PartialEq)]
pub struct Plot {
    /// The file name without its extension.
    pub name: String,
    /// A one-line description of the plot.
    pub title: String,
    width: i32,
    height: i32,
    /// The content of the root `svg` element.
    body: String,
}

/// The size of a plot and the bounds of its data area, in pixels.
#[derive(Clone, Copy, Debug)]
pub struct Frame {
    pub width: i32,
    pub height: i32,
    pub left: i32,
    pub right: i32,
    pub top: i32,
    pub bottom: i32,
}

impl Frame {
    /// Creates a page-wide frame with room for labels on the left. The arguments are the heights of the top margin, the
    /// data area and the bottom margin.
    pub const fn new(above: i32, values: i32, below: i32) -> Self {
        Self {
            width: 980,
            height: above + values + below,
            left: 92,
            right: 962,
            top: above,
            bottom: above + values,
        }
    }

    pub fn x(&self, from: f64, to: f64) -> Axis {
        Axis::new((from, to), (self.left, self.right))
    }

    pub fn y(&self, from: f64, to: f64) -> Axis {
        Axis::new((from, to), (self.bottom, self.top))
    }
}

impl Plot {
    pub fn draw(
        name: impl Into<String>,
        title: impl Into<String>,
        frame: Frame,
        draw: impl FnOnce(&mut Canvas),
    ) -> Self {
        let mut canvas = Canvas {
            frame,
            body: String::new(),
        };
        draw(&mut canvas);
        Self {
            name: name.into(),
            title: title.into(),
            width: frame.width,
            height: frame.height,
            body: canvas.body,
        }
    }

    /// Returns the SVG for embedding in a page that includes [`STYLE`] and displays the title itself.
    pub fn inline(&self) -> String {
        self.svg("class=\"plot\" role=\"img\"", 0, "")
    }

    /// Like [`inline`](Self::inline), for a container of the given width. The plot is enlarged by at most the factor
    /// `times`. A plot that is wider than the container scrolls instead of shrinking.
    pub fn within(&self, width: i32, times: f64) -> String {
        let min_width = if self.width > width { self.width } else { 0 };
        let max_width = f64::from(self.width) * times;
        let style = format!("min-width:{min_width}px;max-width:{max_width:.0}px");
        // Unlike the role `img`, the role `group` keeps the children accessible.
        self.svg(
            &format!("class=\"plot\" role=\"group\" style=\"{style}\""),
            0,
            "",
        )
    }

    /// Returns a standalone SVG document with the title at the top.
    pub fn document(&self) -> String {
        let title = format!(
            "<style>{STYLE}svg{{background:var(--page)}}</style>\
             <text x=\"10\" y=\"-10\" font-size=\"14\" font-weight=\"600\" class=\"f-ink\">{}</text>",
            self.escaped_title()
        );
        let root = "xmlns=\"http://www.w3.org/2000/svg\" class=\"plot\" role=\"img\"";
        self.svg(root, 30, &title) + "\n"
    }

    fn svg(&self, attributes: &str, above: i32, first: &str) -> String {
        let svg = format!(
            "<svg {attributes} viewBox=\"0 -{above} {} {}\" aria-label=\"{}\" \
             font-family=\"system-ui,-apple-system,'Segoe UI',Roboto,'DejaVu Sans',sans-serif\">{first}{}</svg>",
            self.width,
            self.height + above,
            self.escaped_title(),
            self.body
        );
        text::shown::page(&svg).into_owned()
    }

    fn escaped_title(&self) -> String {
        html! { (self.title) }.into_string()
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Font {
    /// Height in pixels.
    pub size: f64,
    pub color: Color,
    pub bold: bool,
}

impl Font {
    /// The font for the names of rows and shapes.
    pub const NAME: Self = Self {
        size: 12.0,
        color: Color::Ink,
        bold: false,
    };
    /// The font for values and notes.
    pub const SMALL: Self = Self {
        size: 11.0,
        color: Color::Muted,
        bold: false,
    };

    pub fn color(self, color: Color) -> Self {
        Self { color, ..self }
    }

    pub fn size(self, size: f64) -> Self {
        Self { size, ..self }
    }

    pub fn bold(self) -> Self {
        Self { bold: true, ..self }
    }
}

/// Estimates the width in pixels of small text, in the widest font that a plot may use.
pub fn width(text: &str) -> i32 {
    7 * text.chars().count() as i32
}

/// A line style and its width.
#[derive(Clone, Copy, Debug)]
pub enum Line {
    Solid(u32),
    Dashed(u32),
    Dotted(u32),
}

impl Line {
    fn class(self, color: Color) -> String {
        let pattern = match self {
            Line::Solid(_) => "",
            Line::Dashed(_) => " dashed",
            Line::Dotted(_) => " dotted",
        };
        format!("s-{}{pattern}", color.name())
    }

    /// Returns the width, unless it is the default of SVG.
    fn width(self) -> Option<u32> {
        let (Line::Solid(width) | Line::Dashed(width) | Line::Dotted(width)) = self;
        (width != 1).then_some(width)
    }
}

/// The horizontal alignment of text: which of its sides is at the anchor point.
#[derive(Clone, Copy, Debug)]
pub enum Side {
    Left,
    Center,
    Right,
}

/// An (x, y) position in pixels from the top left corner.
pub type Point = (i32, i32);

/// A drawing surface. Parameters named `x` and `y` that are pairs give a start and an end coordinate.
pub struct Canvas {
    pub frame: Frame,
    body: String,
}

impl Canvas {
    pub fn line(&mut self, from: Point, to: Point, color: Color) {
        self.path([from, to], color, Line::Solid(1));
    }

    /// Draws a polyline. A single point is drawn as a dot.
    pub fn path(&mut self, points: impl IntoIterator<Item = Point>, color: Color, line: Line) {
        let points: Vec<Point> = points.into_iter().collect();
        match points[..] {
            [] => {}
            [at] => self.dot(at, 2, color, 1.0),
            [(x1, y1), (x2, y2)] => self.push(html! {
                line class=(line.class(color)) stroke-width=[line.width()] x1=(x1) y1=(y1) x2=(x2) y2=(y2) {}
            }),
            _ => self.push(html! {
                polyline class=(line.class(color)) stroke-width=[line.width()] fill="none" points=(point_list(points)) {}
            }),
        }
    }

    /// Draws the outline of a rectangle.
    pub fn outline(&mut self, x: (i32, i32), y: (i32, i32), color: Color, line: Line) {
        self.push(html! {
            rect class=(line.class(color)) stroke-width=[line.width()] fill="none"
                x=(x.0) y=(y.0) width=(x.1 - x.0) height=(y.1 - y.0) {}
        });
    }

    /// Fills a polygon.
    pub fn area(&mut self, outline: impl IntoIterator<Item = Point>, color: Color, opacity: f64) {
        self.push(html! {
            polygon class=(fill_class(color)) opacity=[unless_opaque(opacity)] points=(point_list(outline)) {}
        });
    }

    /// Shades the area between a polyline and the y coordinate `floor`.
    pub fn under(&mut self, line: &[Point], floor: i32, color: Color) {
        if let [first, .., last] = line {
            let below = [(last.0, floor), (first.0, floor)];
            self.area(line.iter().copied().chain(below), color, 0.18);
        }
    }

    /// Fills a rectangle that is at least one pixel wide.
    pub fn bar(&mut self, x: (i32, i32), y: (i32, i32), color: Color, opacity: f64) {
        self.push(html! {
            rect class=(fill_class(color)) opacity=[unless_opaque(opacity)]
                x=(x.0) y=(y.0) width=((x.1 - x.0).max(1)) height=(y.1 - y.0) {}
        });
    }

    pub fn dot(&mut self, (x, y): Point, radius: u32, color: Color, opacity: f64) {
        self.push(html! {
            circle class=(fill_class(color)) opacity=[unless_opaque(opacity)] cx=(x) cy=(y) r=(radius) {}
        });
    }

    /// Draws an upward triangle, which marks a value as a lower bound.
    pub fn at_least(&mut self, (x, y): Point, color: Color) {
        self.area([(x - 4, y + 3), (x + 4, y + 3), (x, y - 5)], color, 1.0);
    }

    /// Draws text that is vertically centered on `at` and horizontally aligned by `side`.
    pub fn label(&mut self, text: impl AsRef<str>, at: Point, font: Font, side: Side) {
        let anchor = match side {
            Side::Left => "start",
            Side::Center => "middle",
            Side::Right => "end",
        };
        self.push(html! {
            text class=(fill_class(font.color)) font-size=(font.size) font-weight=[font.bold.then_some("bold")]
                x=(at.0) y=(at.1) dy="0.5ex" text-anchor=(anchor) { (text.as_ref()) }
        });
    }

    pub fn cross(&mut self, (x, y): Point, size: i32, color: Color) {
        for up in [-size, size] {
            self.path(
                [(x - size, y - up), (x + size, y + up)],
                color,
                Line::Solid(2),
            );
        }
    }

    /// Draws a legend above the data area.
    pub fn key(&mut self, entries: &[(&str, Color)]) {
        self.key_from(self.frame.left, entries);
    }

    /// Draws a legend that starts at the x coordinate `left` and wraps if necessary.
    pub fn key_from(&mut self, left: i32, entries: &[(&str, Color)]) {
        let mut y = 12;
        let mut x = left;
        for (name, color) in entries {
            let entry_width = 18 + width(name);
            if x > left && x + entry_width > self.frame.width {
                (x, y) = (left, y + 16);
            }
            self.bar((x, x + 12), (y - 2, y + 2), *color, 1.0);
            self.label(name, (x + 18, y), Font::SMALL.size(12.0), Side::Left);
            x += entry_width + 18;
        }
    }

    /// Draws horizontal grid lines at `values`, labelled on the left.
    pub fn rows(&mut self, y: &Axis, values: Vec<f64>, text: impl Fn(f64) -> String) {
        let Frame { left, right, .. } = self.frame;
        for value in values {
            let y = y.at(value);
            self.line((left, y), (right, y), Color::Grid);
            self.label(text(value), (left - 8, y), Font::SMALL, Side::Right);
        }
    }

    /// Draws vertical grid lines at `values`, labelled below.
    pub fn columns(&mut self, x: &Axis, values: Vec<f64>, text: impl Fn(f64) -> String) {
        for value in values {
            let (x, text) = (x.at(value), text(value));
            self.column(x, Color::Grid);
            // Keep the last label inside the plot.
            let at = x.min(self.frame.width - width(&text) / 2);
            let below = (at, self.frame.bottom + 12);
            self.label(text, below, Font::SMALL, Side::Center);
        }
    }

    /// Draws a vertical line across the data area.
    pub fn column(&mut self, x: i32, color: Color) {
        self.line((x, self.frame.top), (x, self.frame.bottom), color);
    }

    /// Groups shapes and gives them a tooltip. A group with both a class and a tooltip can receive keyboard focus.
    pub fn group(&mut self, class: &str, tooltip: &str, draw: impl FnOnce(&mut Self)) {
        let before = std::mem::take(&mut self.body);
        draw(self);
        let shapes = std::mem::replace(&mut self.body, before);
        let name = (!class.is_empty()).then_some(class);
        let focusable_label = (!class.is_empty() && !tooltip.is_empty()).then_some(tooltip);
        self.push(html! {
            g class=[name] tabindex=[focusable_label.map(|_| "0")] role=[focusable_label.map(|_| "img")] aria-label=[focusable_label] {
                @if !tooltip.is_empty() { title { (tooltip) } }
                (Html::from_already_escaped(shapes))
            }
        });
    }

    fn push(&mut self, element: Html) {
        self.body.push_str(&element.into_string());
        self.body.push('\n');
    }
}

fn fill_class(color: Color) -> String {
    format!("f-{}", color.name())
}

/// Returns an opacity, unless it is the default of SVG.
fn unless_opaque(opacity: f64) -> Option<f64> {
    (opacity < 1.0).then_some(opacity)
}

fn point_list(points: impl IntoIterator<Item = Point>) -> String {
    let pairs = points.into_iter().map(|(x, y)| format!("{x},{y}"));
    Vec::from_iter(pairs).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colors_are_css_classes_and_text_is_escaped() {
        let plot = Plot::draw("p", "a < b & c", Frame::new(0, 100, 0), |canvas| {
            canvas.bar((1, 5), (1, 5), Color::Blue, 0.5);
            canvas.path([(1, 1), (5, 5), (9, 1)], Color::Red, Line::Dashed(2));
            canvas.label("x < \"y\"", (1, 1), Font::NAME, Side::Left);
        });
        let text = plot.inline();
        assert!(!text.contains('#'), "{text}");
        for written in [
            "aria-label=\"a &lt; b &amp; c\"",
            "class=\"f-blue\"",
            "class=\"s-red dashed\"",
            "x &lt; &quot;y&quot;",
        ] {
            assert!(text.contains(written), "{written}: {text}");
        }
        assert!(plot.document().contains("prefers-color-scheme"));
    }
}

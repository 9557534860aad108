//! Named colors, each with a value for the light and the dark theme.
//!
//! The palette is Okabe and Ito's, which is designed for color-blind readers. Wherever color carries meaning, position,
//! height or a label conveys it too.

use crate::history::faults::FaultColor;

/// CSS shared by pages and plots. The `f-` classes set the fill color and the `s-` classes the stroke color.
pub const STYLE: &str = "\
:root{--page:#ffffff;--ink:#1c2128;--muted:#59636e;--grid:#d5dae0;--quiet:#e9edf1;--blue:#0072b2;\
--sky:#3a9bd9;--green:#00855f;--amber:#d98e00;--red:#c8500a;--pink:#b8578d}\
@media (prefers-color-scheme:dark){:root{--page:#0f1318;--ink:#e4e9ee;--muted:#97a3af;--grid:#333c46;\
--quiet:#222930;--blue:#5ab0ea;--sky:#8fd0f5;--green:#2fc598;--amber:#f0b43c;--red:#f58549;--pink:#e094bf}}\
@media print{:root{--page:#ffffff;--ink:#1c2128;--muted:#59636e;--grid:#d5dae0;--quiet:#e9edf1;\
--blue:#0072b2;--sky:#3a9bd9;--green:#00855f;--amber:#d98e00;--red:#c8500a;--pink:#b8578d}}\
.f-page{fill:var(--page)}.f-ink{fill:var(--ink)}.f-muted{fill:var(--muted)}.f-grid{fill:var(--grid)}\
.f-quiet{fill:var(--quiet)}.f-blue{fill:var(--blue)}.f-sky{fill:var(--sky)}.f-green{fill:var(--green)}\
.f-amber{fill:var(--amber)}.f-red{fill:var(--red)}.f-pink{fill:var(--pink)}\
.s-page{stroke:var(--page)}.s-ink{stroke:var(--ink)}.s-muted{stroke:var(--muted)}.s-grid{stroke:var(--grid)}\
.s-quiet{stroke:var(--quiet)}.s-blue{stroke:var(--blue)}.s-sky{stroke:var(--sky)}\
.s-green{stroke:var(--green)}.s-amber{stroke:var(--amber)}.s-red{stroke:var(--red)}.s-pink{stroke:var(--pink)}\
.dashed{stroke-dasharray:6 4}.dotted{stroke-dasharray:2 3}";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Color {
    Page,
    Ink,
    Muted,
    Grid,
    Quiet,
    Blue,
    Sky,
    Green,
    Amber,
    Red,
    Pink,
}

impl Color {
    /// Returns the color's name in [`STYLE`].
    pub fn name(self) -> &'static str {
        match self {
            Color::Page => "page",
            Color::Ink => "ink",
            Color::Muted => "muted",
            Color::Grid => "grid",
            Color::Quiet => "quiet",
            Color::Blue => "blue",
            Color::Sky => "sky",
            Color::Green => "green",
            Color::Amber => "amber",
            Color::Red => "red",
            Color::Pink => "pink",
        }
    }
}

impl From<FaultColor> for Color {
    fn from(color: FaultColor) -> Self {
        match color {
            FaultColor::Red => Color::Red,
            FaultColor::Pink => Color::Pink,
            FaultColor::Amber => Color::Amber,
            FaultColor::Sky => Color::Sky,
            FaultColor::Blue => Color::Blue,
            FaultColor::Green => Color::Green,
            FaultColor::Ink => Color::Ink,
            FaultColor::Muted => Color::Muted,
        }
    }
}

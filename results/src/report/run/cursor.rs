//! The cursor that the time plots share: its script, and the readout that the script updates.

use crate::report::plots::Series;
use maud::{Html, html};

pub(super) const SCRIPT: &str = include_str!("cursor.js");

/// Returns the readout, which is hidden until the script runs. The data is passed in an attribute, where recorded text
/// cannot be interpreted as markup or script.
pub(super) fn readout(series: &Series) -> Html {
    let data = serde_json::to_string(series).expect("numbers and strings serialize to JSON");
    html! {
        div #moment.readout hidden tabindex="0" role="slider" data-series=(data)
            aria-label="Time within the run; arrow keys move the cursor, page keys jump between faults"
            aria-valuemin=(series.from_s) aria-valuemax=(series.to_s) aria-valuenow=(series.from_s) {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_script_stays_inside_its_element_and_loads_nothing_external() {
        for forbidden in ["</", "<!--", "://", "import", "fetch", "innerHTML", "eval"] {
            assert!(!SCRIPT.contains(forbidden), "{forbidden}");
        }
    }
}

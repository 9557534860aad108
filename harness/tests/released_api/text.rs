//! The released names of the crate `text`.

paths! {
    use text::input::{SETTINGS_MAX, settings};
    use text::shell::{command, quoted, split};
    use text::shown::{capital, short, word};
    use text::similar::to;
    use text::units::{bytes_in, duration, microseconds_in, number_and_unit, size};
    use text::yaml::{Document, Error, parse};
    use text::yaml::{Renamed, has_unknown_field};
    use text::{input, shell, shown, similar, units, yaml};
}

methods! {
    text::yaml::Document: new;
    text::yaml::Document: with_renamed;
    text::yaml::Renamed: former, new, other_name;
}

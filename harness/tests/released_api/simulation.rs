//! The released names of the crate `simulation`.

paths! {
    use simulation::campaign::{Detection, detect, run_seeds};
    use simulation::campaign::{Hunt, Summary, hunt, play};
    use simulation::{Coverage, Load, Options, PATHS, Report, Violation, campaign, run, run_with};
}

methods! {
    simulation::Coverage: add, add_to, all, count, of;
    simulation::Coverage: hits;
    simulation::Options: from_seed;
    simulation::Options: of;
    simulation::campaign::Detection: found, median;
    simulation::campaign::Hunt: found, median;
}

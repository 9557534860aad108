//! Derives an independent random stream for each component from one seed.
//!
//! A stream is named after the component that uses it, so adding a fault or a workload does not change the numbers that
//! the others get: `stream(42, "register")` is the same whatever else runs. PCG's output is specified, so a seed gives
//! the same plan on every machine. Tests pin these values.

use rand_pcg::Pcg64;

/// Returns the stream of the component `name` for `seed`. Use a path for subcomponents: `register/key/7`.
pub fn stream(seed: u64, name: &str) -> Pcg64 {
    let name = fnv1a(name.as_bytes());
    // Mix all four words first: PCG's own seeding barely mixes, and the streams of seeds 1 and 2 should be unrelated.
    let mut mix = SplitMix(seed ^ name.rotate_left(32));
    let state = mix.next_u128();
    let mut mix = SplitMix(name);
    Pcg64::new(state, mix.next_u128())
}

/// Derives a separate seed for a component that takes a seed rather than a stream.
pub fn derive(seed: u64, name: &str) -> u64 {
    SplitMix(seed ^ fnv1a(name.as_bytes()).rotate_left(17)).word()
}

/// FNV-1a, 64 bits (Fowler, Noll, Vo).
fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

/// SplitMix64 (Steele, Lea, Flood 2014).
struct SplitMix(u64);

impl SplitMix {
    fn word(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    fn next_u128(&mut self) -> u128 {
        u128::from(self.word()) << 64 | u128::from(self.word())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{Rng, RngExt};

    #[test]
    fn a_stream_depends_on_seed_and_name_and_nothing_else() {
        let draw = |seed, name| stream(seed, name).next_u64();
        assert_eq!(draw(42, "register"), draw(42, "register"));
        assert_ne!(draw(42, "register"), draw(43, "register"));
        assert_ne!(draw(42, "register"), draw(42, "ledger"));
        assert_ne!(derive(42, "a"), derive(42, "b"));
    }

    #[test]
    fn seed_42_draws_what_it_always_drew() {
        let mut rng = stream(42, "register");
        let words: Vec<u64> = (0..3).map(|_| rng.next_u64()).collect();
        let small: Vec<u32> = (0..12).map(|_| rng.random_range(0..100)).collect();
        assert_eq!(
            words,
            [
                6017192578873401412,
                17126865410104918445,
                5736269161071046898
            ]
        );
        assert_eq!(small, [62, 31, 68, 85, 52, 39, 13, 0, 43, 45, 96, 69]);
    }
}

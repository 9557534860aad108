use super::overlay::{covers, overlay};
use super::*;
use rand::{Rng, SeedableRng};
use rand_pcg::Pcg64Mcg;
use std::collections::BTreeMap;

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

fn content(pages: &Pages) -> Model {
    let mut content = Model::new();
    pages.scan(&[], |key, value| {
        content.insert(key.to_vec(), value.to_vec());
        ControlFlow::<()>::Continue(())
    });
    content
}

/// Applies the same random change to the pages and the model. One in eight is a removal, and some values are much
/// larger than a page.
fn change(rng: &mut Pcg64Mcg, lsn: Lsn, keys: u64, pages: &mut Pages, model: &mut Model) {
    let key = format!("key{:05}", rng.next_u64() % keys).into_bytes();
    if rng.next_u64().is_multiple_of(8) {
        let old = pages.remove(lsn, &key);
        assert_eq!(old, model.remove(&key).map(|value| value.len()));
        return;
    }
    let len = match rng.next_u64() % 200 {
        0 => 20_000,
        small => small,
    };
    let value = vec![rng.next_u64() as u8; len as usize];
    let old = pages.put(lsn, &key, &value);
    assert_eq!(old, model.insert(key, value).map(|value| value.len()));
}

#[test]
fn matches_an_ordered_map_through_splits_and_merges() {
    let mut rng = Pcg64Mcg::seed_from_u64(1);
    let (mut pages, mut model) = (Pages::default(), Model::new());
    for lsn in 1..30_000 {
        change(&mut rng, lsn, 3_000, &mut pages, &mut model);
    }
    assert_eq!(content(&pages), model);
    let all = pages.all();
    assert_eq!(all.len() as u64, pages.counters().pages);
    let bytes: usize = all.iter().map(|page| page.leaf().bytes().len()).sum();
    assert_eq!(bytes as u64, pages.counters().bytes);
    for key in model.keys().cloned().collect::<Vec<_>>() {
        pages.remove(30_000, &key);
    }
    assert_eq!(pages.counters().bytes, 0);
    assert!(pages.counters().pages <= 2, "{:?}", pages.counters());
}

#[test]
fn a_capture_is_unaffected_by_later_changes() {
    let mut rng = Pcg64Mcg::seed_from_u64(2);
    let (mut pages, mut model) = (Pages::default(), Model::new());
    for lsn in 1..5_000 {
        change(&mut rng, lsn, 500, &mut pages, &mut model);
    }
    let (capture, captured_model, sum) = (pages.clone(), model.clone(), pages.sum());
    for lsn in 5_000..9_000 {
        change(&mut rng, lsn, 500, &mut pages, &mut model);
    }
    assert_eq!(content(&capture), captured_model);
    assert_eq!(capture.sum(), sum);
    assert_ne!(pages.sum(), sum);
}

#[test]
fn overlaying_changes_on_an_old_capture_gives_the_current_state() {
    let mut rng = Pcg64Mcg::seed_from_u64(3);
    let (mut pages, mut model) = (Pages::default(), Model::new());
    let mut captures = vec![(0, pages.clone())];
    for lsn in 1..12_000 {
        change(&mut rng, lsn, 800, &mut pages, &mut model);
        if lsn.is_multiple_of(1_000) {
            captures.push((lsn, pages.clone()));
        }
    }
    for (lsn, capture) in captures {
        let changed = pages.changed_since(lsn, false);
        assert!(changed.iter().all(|page| page.leaf().lsn > lsn));
        let built = Pages::build(overlay(changed, capture.all())).unwrap();
        assert_eq!(content(&built), model, "since {lsn}");
        assert_eq!(built.sum(), pages.sum());
        assert_eq!(built.counters().bytes, pages.counters().bytes);
    }
}

#[test]
fn older_pages_with_different_boundaries_are_clipped() {
    // Both maps get the same history, but one is first filled and emptied so that its page boundaries differ.
    let mut rng = Pcg64Mcg::seed_from_u64(4);
    for round in 0..50 {
        let (mut first_map, mut second_map, mut model) =
            (Pages::default(), Pages::default(), Model::new());
        for number in 0..400u64 {
            second_map.put(0, format!("key{number:05}").as_bytes(), &[0; 150]);
        }
        for number in 0..400u64 {
            second_map.remove(0, format!("key{number:05}").as_bytes());
        }
        for lsn in 1..600 {
            let mut second_model = model.clone();
            let mut second_rng = rng.clone();
            change(&mut rng, lsn, 300, &mut first_map, &mut model);
            change(
                &mut second_rng,
                lsn,
                300,
                &mut second_map,
                &mut second_model,
            );
        }
        let base = second_map.clone();
        for lsn in 600..600 + round * 10 {
            change(&mut rng, lsn, 300, &mut first_map, &mut model);
        }
        let changed = first_map.changed_since(599, false);
        let built = Pages::build(overlay(changed, base.all())).unwrap();
        assert_eq!(content(&built), model);
        assert_eq!(built.sum(), first_map.sum());
    }
}

#[test]
fn change_counters_match_the_changed_pages() {
    let mut rng = Pcg64Mcg::seed_from_u64(5);
    let (mut pages, mut model) = (Pages::default(), Model::new());
    for lsn in 1..5_000 {
        change(&mut rng, lsn, 2_000, &mut pages, &mut model);
    }
    pages.mark_captured(4_999);
    for lsn in 5_000..9_000 {
        match lsn {
            // First rewrite a few keys with varying lengths, then make random changes that split and merge pages.
            ..6_000 => {
                let key = format!("key{:05}", lsn % 40).into_bytes();
                let value = vec![b'x'; (lsn % 7 * 100) as usize];
                pages.put(lsn, &key, &value);
                model.insert(key, value);
            }
            _ => change(&mut rng, lsn, 2_000, &mut pages, &mut model),
        }
        let changed = pages.changed_since(4_999, false);
        let bytes: usize = changed.iter().map(|page| page.leaf().bytes().len()).sum();
        let counted = pages.counters();
        assert_eq!(
            (counted.changed_pages, counted.changed_bytes),
            (changed.len() as u64, bytes as u64),
            "at {lsn}"
        );
    }
}

#[test]
fn pages_with_a_gap_are_refused_and_cover_is_exact() {
    let page = |low: &str, high: Option<&str>| {
        Page::new(
            low.as_bytes().into(),
            high.map(|high| high.as_bytes().into()),
            Leaf::empty(1),
        )
    };
    let pages = vec![page("", Some("c")), page("d", None)];
    assert_eq!(
        Pages::build(pages.clone()).unwrap_err(),
        PageError::Gap { at: "d".into() }
    );
    assert!(Pages::build(vec![page("", Some("c"))]).is_err());
    assert!(Pages::build(vec![page("", Some("c")), page("c", None)]).is_ok());
    assert!(covers(&pages, b"a", Some(b"c")) && !covers(&pages, b"a", Some(b"cc")));
    assert!(covers(&pages, b"e", None) && !covers(&pages, b"c", Some(b"d")));
}

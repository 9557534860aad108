use super::*;

#[test]
fn each_sector_of_a_torn_file_is_old_or_new_and_only_reordering_leaves_gaps() {
    for (sector, reorders) in [(512, false), (512, true), (4096, false), (4096, true)] {
        let (mut gaps, mut partial_tears) = (0, 0);
        for seed in 0..40 {
            let file = tempfile::tempfile().unwrap();
            let mut old = vec![1; 10_000];
            file.write_all_at(&old, 0).unwrap();
            let mut unsynced = Unsynced::default();
            unsynced.before_write(&file, 5_000..30_000, 0).unwrap();
            file.write_all_at(&[2; 25_000], 5_000).unwrap();
            let new = [vec![1; 5_000], vec![2; 25_000]].concat();

            let loss = unsynced
                .lose(
                    &file,
                    Some(TornWrite {
                        seed,
                        sector_bytes: sector,
                        reorders,
                    }),
                )
                .unwrap();
            let mut found = vec![0; 30_000];
            assert!(
                file.read_at(&mut found, 0).unwrap() >= old.len(),
                "seed {seed}"
            );
            old.resize(30_000, 0);
            let [found, old, new] = [&found, &old, &new].map(|all| all.chunks(sector as usize));
            let is_lost = found.zip(old.zip(new)).map(|(found, (old, new))| {
                assert!(found == old || found == new, "seed {seed}");
                found != new
            });
            gaps += usize::from(!Vec::from_iter(is_lost).is_sorted());
            partial_tears += usize::from(loss.lost_bytes > 0 && loss.surviving_bytes > 0);
        }
        assert!(partial_tears > 20);
        assert_eq!(gaps > 0, reorders);
    }
}

/// Compares random writes, resizes, syncs and failed syncs with a model that tracks every byte.
#[test]
fn a_power_loss_leaves_exactly_the_bytes_that_a_sync_saved() {
    let caller = Process::from_thread(std::process::id()).unwrap();
    for seed in 0..200 {
        let mut random = Pcg64::seed_from_u64(seed);
        let file = tempfile::tempfile().unwrap();
        let mut unsynced = Unsynced::default();
        // The bytes that the next sync saves, and the content of the disk.
        let (mut dirty, mut disk) = (Vec::<Option<u8>>::new(), Vec::new());
        for _ in 0..random.random_range(1..40) {
            match random.random_range(0..8) {
                0 => {
                    unsynced.write_back();
                    unsynced.sync_succeeded(|| Some(caller));
                    disk.resize(dirty.len(), 0);
                    for (saved, byte) in disk.iter_mut().zip(&mut dirty) {
                        *saved = byte.take().unwrap_or(*saved);
                    }
                }
                1 => {
                    unsynced.sync_failed(caller);
                    dirty.fill(None);
                }
                2 => {
                    let bytes = random.random_range(0..2_000);
                    unsynced.before_resize(&file, bytes as u64).unwrap();
                    file.set_len(bytes as u64).unwrap();
                    dirty.resize(bytes, None);
                    disk.resize(bytes, 0);
                }
                _ => {
                    let offset = random.random_range(0..1_500);
                    let data = vec![random.random(); random.random_range(1..900)];
                    let end = offset + data.len();
                    unsynced
                        .before_write(&file, offset as u64..end as u64, 0)
                        .unwrap();
                    file.write_all_at(&data, offset as u64).unwrap();
                    dirty.resize(dirty.len().max(end), None);
                    dirty[offset..end].fill(Some(data[0]));
                }
            }
        }
        unsynced.lose(&file, None).unwrap();
        let mut found = vec![0; file.metadata().unwrap().len() as usize];
        file.read_exact_at(&mut found, 0).unwrap();
        assert!(found == disk, "seed {seed}");
        assert!(unsynced.is_synced());
    }
}

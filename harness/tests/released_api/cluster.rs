//! The released names of the crate `cluster`.

paths! {
    use cluster::api::limits::MAX_ANSWER;
    use cluster::api::{Answer, limits};
    use cluster::archive::inventory::{Stock, stocks};
    use cluster::archive::joined::Joining;
    use cluster::archive::layout::{LogPiece, Piece};
    use cluster::archive::location::Place;
    use cluster::archive::named::keep;
    use cluster::archive::restore::{AT_ONCE, Inventory, Restored, Stock, Wanted, Which, clusters, inventories,
        newest_snapshot, restore_folder, stocks};
    use cluster::archive::verify::Verified;
    use cluster::archive::writer::{Order, Outcome, Report, Work, pieces};
    use cluster::archive::{ArchiveReport, ArchiveRequest, ArchiveWork, Claim, Manifest, MemoryObjects, Objects, Order,
        Report, Work, Writer, inventory, joined, layout, location, named, restore, verify, writer};
    use cluster::checkpoint::chain::LEAST_SHARE;
    use cluster::checkpoint::lazy::{Later, Rest};
    use cluster::checkpoint::{FOLDER, Keep, Lineage, Loaded, Pace, Piece, Root, StateChecksum, chain, lazy};
    use cluster::cli::{Cli, Command, USAGE, run};
    use cluster::disk::Within;
    use cluster::log::FOLDER;
    use cluster::machine::{ImageError, MOST_TAKEN, Outcome, Told};
    use cluster::offline::{found, restore_folder};
    use cluster::pages::{Broken, Chosen, Late, Page, Size};
    use cluster::raft::{ImagePiece, Impossible, Outcome, Piece, Restored};
    use cluster::replica::{Archive, HOLDS_LESS, Standing};
    use cluster::server::Config;
    use cluster::shards::data_dir::{FolderError, look_at_shard, of_shard};
    use cluster::shards::layout::Place;
    use cluster::shards::{Layout, Place, Route, data_dir, layout};
    use cluster::types::Root;
    use cluster::{BUILD, api, archive, bench, bugs, checkpoint, cli, disk, log, machine, offline, pages, parallel, raft,
        replica, server, shards, sim, store, transfer, types};
}

methods! {
    cluster::archive::MemoryObjects: set_unreachable, set_unreachable_after;
    cluster::archive::Writer: execute, with_merge_settings;
    cluster::archive::restore::Inventory: end, gaps_after, list_merged, look_back, reach, read;
    cluster::replica::Replica: waiting_requests;
    cluster::shards::Layout: route;
}

//! The released names of the crate `strata`.

paths! {
    use strata::api::ApiResponse;
    use strata::api::limits::MAX_RESPONSE_BYTES;
    use strata::api::limits::{DEFAULT_SCAN, MAX_ANSWER, MAX_BODY, MAX_KEY, MAX_READ, MAX_SCAN, MAX_STEPS, MAX_STORED,
        MAX_VALUE, MAX_WAITING, TooLarge, check};
    use strata::api::{Answer, ApiError, ArchiveStatus, CheckpointStatus, ClientId, Condition, Durable, Entry,
        InstallStatus, KvOp, MemberChange, MembersRequest, MembersStatus, OpName, RecoveryStatus, Request, RequestError,
        Scan, Session, SnapshotTaken, Status, Step, Transaction, TransferRequest, limits};
    use strata::archive::catalog::{Catalog, Unreadable, clusters};
    use strata::archive::entries::Entries;
    use strata::archive::inventory::{Inventory, durable, inventories, newest_snapshot};
    use strata::archive::joined::Joining;
    use strata::archive::joined::MergeSettings;
    use strata::archive::layout::LogChunk;
    use strata::archive::layout::{LogObject, LogPiece, Piece, Shard, number, parts, run, term_of_part};
    use strata::archive::location::{Location, open};
    use strata::archive::manifest::{Archived, Manifest, Part};
    use strata::archive::named::save;
    use strata::archive::named::{NamedPoint, keep, names, release};
    use strata::archive::objects::{Listed, MemoryObjects, Objects};
    use strata::archive::place::{Place, open};
    use strata::archive::restore::{AT_ONCE, Restored, RestoredCluster, Stock, Wanted, Which, accepting_loss, clusters,
        newest_snapshot, restore, restore_folder, stocks};
    use strata::archive::restore::{ClusterSelector, MAX_CONCURRENT_FETCHES, RestoreTarget, restore_dir};
    use strata::archive::running::{Running, Servers};
    use strata::archive::stock::{Stock, durable, newest_snapshot, stocks};
    use strata::archive::verify::VerifyReport;
    use strata::archive::verify::{Verified, verify};
    use strata::archive::writer::{ArchiveOutcome, ArchiveReport, ArchiveWork, Claim, Lane, Order, Outcome, Position,
        Report, Work, Writer, pieces};
    use strata::archive::writer::{ArchiveRequest, list_chunks};
    use strata::archive::{ArchiveError, ArchiveReport, ArchiveWork, Claim, FIRST_SHARD, Manifest, MemoryObjects,
        Objects, Order, Report, Result, Settings, Work, Writer, catalog, entries, joined, layout, manifest, named,
        objects, place, restore, running, stock, verify, writer};
    use strata::archive::{inventory, location};
    use strata::bugs::{ALL, Bug, CATALOGUE, PlantedBug, find};
    use strata::bugs::{Entry, by_name, plant, planted};
    use strata::checkpoint::chain::MIN_INCREMENT_DIVISOR;
    use strata::checkpoint::chain::{FAN_IN, FULL, LEAST_SHARE, LEVELS, MAX_CHAIN, Mode, Plan, plan, worth_it};
    use strata::checkpoint::file::{FileHeader, Reader, Written, decode_pages, discard, put_page, put_page_parts,
        read_back, read_block, replace_header, write, write_to};
    use strata::checkpoint::lazy::{BackgroundLoader, LazyState};
    use strata::checkpoint::lazy::{Chain, Later, Rest, open, readable};
    use strata::checkpoint::restore::{Loaded, load};
    use strata::checkpoint::{Block, Blocks, Captured, CheckpointError, Checkpoints, FOLDER, FileRef, Keep, LastWrite,
        Lineage, Loaded, Manifest, Pace, Piece, Policy, Root, Source, chain, file, lazy, leftover, restore};
    use strata::checkpoint::{DIR, RateLimit, RetentionPolicy};
    use strata::cli::{Command, Failure, USAGE};
    use strata::disk::Subdirectory;
    use strata::disk::line::{read, read_json, replace};
    use strata::disk::{CrashRng, Disk, DiskFile, PowerLossDisk, RealDisk, SimDisk, Within, line};
    use strata::log::DIR;
    use strata::log::{ARCHIVE, DeltaLog, ENTRY_OVERHEAD, FOLDER, LogError, REACH, Replayed, SegmentInfo, Segments,
        inspect, is_gone, replay, replay_shards};
    use strata::machine::{Applied, Capture, ChannelOp, Command, CommandError, Cut, EntryOutcome, ImageError,
        MAX_CLIENTS, MAX_SESSIONS, MOST_TAKEN, Machine, Message, Origin, Outcome, Refusal, ReplayError, Told};
    use strata::machine::{MAX_MESSAGES_PER_ENTRY, ReplaySummary, StateError};
    use strata::offline::{Contents, Finding, OfflineError, Point, Restored, found, inspect, open, restore,
        restore_folder, verify};
    use strata::offline::{create_from_state, restore_dir};
    use strata::pages::overlay::{Page, Size, covers, overlay};
    use strata::pages::{Absent, Broken, Change, Chosen, Counters, Growth, Key, Late, Leaf, Lsn, MAX_KEY, PAGE_BYTES,
        Page, PageError, PageSource, Pages, Part, Size, overlay};
    use strata::pages::{Corruption, DeferredDelta, PageSelection};
    use strata::parallel::in_parallel;
    use strata::raft::{AppendResult, Batch, Change, ChangeOutcome, ChunkData, ChunkRequest, Config, ImagePiece,
        Impossible, MAX_LAG, Message, Outcome, Piece, Proposed, Raft, Ready, RecoveredLog, Refused, Restored, Role,
        TransferConfig, TransferResult, TransferStats};
    use strata::raft::{InvariantViolation, SnapshotChunk};
    use strata::replica::{Ack, Admin, Archive, ArchiveTrigger, CaptureBy, Config, Effect, HOLDS_LESS, Input,
        MAX_ADMIN_TIMEOUT_MS, MAX_TIMEOUT_MS, Reads, Replica, Retention, Standing, Ticket, Trigger};
    use strata::replica::{INSUFFICIENT_FUNDS, SenderInfo};
    use strata::server::config::{CLOCK_DRIFT, Config, DiskKind, SyncPolicy, TICK, TransferLimits, duration, is_address,
        peers, retention, size};
    use strata::server::{Config, ServerError, config, now_ms, run};
    use strata::shards::data_dir::{NAME, ShardDirError, divide, open_shard, read, view_shard};
    use strata::shards::data_dir;
    use strata::shards::folder::{FolderError, NAME, divide, look_at_shard, of_shard, read};
    use strata::shards::layout::Route;
    use strata::shards::layout::{Layout, LayoutError, Place};
    use strata::shards::{Layout, MAX_SHARDS, Place, folder, layout};
    use strata::store::images::{in_files, read, write};
    use strata::store::owner::{NAME, OwnerError, check, read, write};
    use strata::store::snapshots::{in_files, read, write};
    use strata::store::snapshots;
    use strata::store::{Opened, Recovered, RecoveredShard, RecoveredShards, StoreError, images, open, open_as,
        open_shards_as, owner};
    use strata::transfer::Captures;
    use strata::types::StateChecksum;
    use strata::types::{ClusterId, Entry, EntryKind, HardState, Index, Lineage, Membership, Root, ServerId, ShardId,
        SnapshotMeta, Term};
    use strata::{BUILD, api, archive, bugs, checkpoint, cli, disk, log, machine, offline, pages, parallel, raft,
        replica, server, shards, store, transfer, types};
}

methods! {
    strata::api::Condition: key;
    strata::api::KvOp: is_read_only, keys;
    strata::api::Request: read, read_as;
    strata::api::Step: key;
    strata::api::Transaction: is_read_only;
    strata::archive::catalog::Catalog: is_empty, read;
    strata::archive::entries::Entries: decode, encode;
    strata::archive::inventory::Inventory: end, gaps_after, list_merged, look_back, reach, read;
    strata::archive::layout::LogChunk: parse;
    strata::archive::layout::LogObject: decode, joined, parse_joined;
    strata::archive::layout::LogPiece: parse;
    strata::archive::layout::Shard: checkpoints, joined, log, manifest, manifests, object, of, part, piece;
    strata::archive::layout::Shard: chunk, new;
    strata::archive::location::Location: open, parse;
    strata::archive::manifest::Manifest: checkpoints, decode, encode, first, newest, oldest, read, retain, tip;
    strata::archive::named::NamedPoint: archive, read, wanted;
    strata::archive::named::NamedPoint: restore_target;
    strata::archive::objects::MemoryObjects: copy, cut_off, cut_off_after, damage, names;
    strata::archive::objects::MemoryObjects: set_unreachable, set_unreachable_after;
    strata::archive::place::Place: open, parse;
    strata::archive::restore::RestoreTarget: flags;
    strata::archive::restore::Wanted: flags;
    strata::archive::running::Running: find;
    strata::archive::stock::Stock: end, gaps_after, look_back, reach, read;
    strata::archive::verify::Verified: of;
    strata::archive::verify::VerifyReport: from_archive, of;
    strata::archive::writer::ArchiveWork: lane;
    strata::archive::writer::Writer: carry_out, new, with_bounds, with_joining, with_servers;
    strata::archive::writer::Writer: execute, with_merge_settings;
    strata::bugs::PlantedBug: plant;
    strata::checkpoint::Blocks: get, is_empty, iter, len, read;
    strata::checkpoint::Captured: broken, state;
    strata::checkpoint::Captured: corruption;
    strata::checkpoint::Checkpoints: begin, cold_files, install, install_as, load, load_later, manifest, newest, open,
        open_shards, prove, remove_unreferenced, serve_cold, stage, staged_base, write, write_at;
    strata::checkpoint::Checkpoints: set_verify_writes;
    strata::checkpoint::FileRef: describe, header, planned;
    strata::checkpoint::LastWrite: is_now;
    strata::checkpoint::Manifest: begin, chain, chain_to, find, oldest, read, read_or_begin, retain, write;
    strata::checkpoint::Pace: beside, hurry, new, with_own_hurry;
    strata::checkpoint::RateLimit: beside, hurry, new, set_urgent, with_own_hurry, with_own_urgency, yielding_to;
    strata::checkpoint::chain::Plan: FULL, is_full;
    strata::checkpoint::file::Reader: open, read;
    strata::checkpoint::lazy::BackgroundLoader: bytes_read, chain, is_loaded, load_next;
    strata::checkpoint::lazy::Chain: after;
    strata::checkpoint::lazy::Rest: bytes_read, chain, is_loaded, load_next;
    strata::cli::Command: run;
    strata::cli::Failure: usage;
    strata::disk::PowerLossDisk: new;
    strata::disk::RealDisk: open, open_exclusive, open_shared;
    strata::disk::SimDisk: corrupt, crash, crash_at, fork, kill, new, steps;
    strata::log::DeltaLog: append, append_to, bytes, count, cover, held_up_by, mark_synced, note_commit, open,
        open_shards, release, remove_before, remove_released, shards, sync;
    strata::log::Segments: of;
    strata::log::Segments: with_size;
    strata::machine::ChannelOp: snapshot;
    strata::machine::Command: decode, encode;
    strata::machine::Machine: applied, apply, apply_entry, apply_members, broken, bytes, bytes_in_memory, capture,
        capture_changed, counters, cut, foresee, from_capture, from_pages, get, has_waiting, is_in, keep_within, keys,
        mark_captured, members, messages, new, outbox, recall, replay, scan, skip, take_in, taken_from;
    strata::machine::Machine: apply_deferred, corruption, evaluate, evict_to, set_backing_files;
    strata::offline::Contents: describe, points;
    strata::pages::Absent: bytes;
    strata::pages::Chosen: bytes;
    strata::pages::Leaf: absorb, bytes, clip, detached, empty, get, is_empty, iter, len, merge, part, put, remove,
        split, sum;
    strata::pages::PageSelection: bytes;
    strata::pages::Pages: absent, all, are_in, broken, build, bytes_in_memory, change_all, changed_since, counters, get,
        has_waiting, hurry, keep_within, lsn, mark_captured, of_parts, put, remove, size, sum, take_in, take_in_all,
        take_late, unshare;
    strata::pages::Pages: apply_all_deferred, apply_deferred, corruption, evict_to, from_parts, prioritize_deferred,
        set_source;
    strata::pages::Part: check, has_waiting, load;
    strata::pages::overlay::Page: detached, leaf, new, within;
    strata::raft::Message: claims_to_lead, is_of_leader, term;
    strata::raft::Message: is_leader_only;
    strata::raft::Raft: applied, change, checkpointed, chunk_read, commit, could_lead, entries, expects_leader,
        first_index, flows, holds_lease, id, install_failed, installed, installing, is_receiving, last_index, leader,
        lineage, lineage_of_image, lose_state, lowest_within, matched_by_all, members, members_at, members_version, new,
        offer, propose, read, ready, receive, recipients, remember_cluster, returned, role, staged, stored, suspect,
        term, term_at, tick, transfer, transfer_stats, transfers, vote;
    strata::raft::Raft: snapshot_lineage;
    strata::replica::Replica: broken, checkpoint_if_due, checkpoints_fall_behind, cluster, has_joined, machine, new,
        paused, raft, record_applied, replayed, standing, status, step, take_applied, without_state;
    strata::replica::Replica: corruption, pending_requests, sender_info;
    strata::server::config::Config: checkpoint_policy, lease, memory_of_shard, own_address, replica, segments;
    strata::shards::layout::Layout: all, bounds, clip, end_of, even, fingerprint, place, shard_of, shards, with_bounds;
    strata::shards::layout::Layout: route;
    strata::store::Opened: load, load_shards, load_shards_later;
    strata::store::RecoveredShard: begin;
    strata::transfer::Captures: hold, keep, read;
    strata::types::Lineage: fits, is_restored;
    strata::types::Membership: all_servers;
    strata::types::Membership: contains, everyone, is_joint, is_voter;
    strata::types::ShardId: index;
    strata::types::ShardId: place;
}

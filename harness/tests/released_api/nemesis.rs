//! The released names of the crate `nemesis`.

paths! {
    use nemesis::archive::ArchiveVariant;
    use nemesis::archive::{Archive, DEFINITION, Mishap};
    use nemesis::capability::{Capabilities, check_faults};
    use nemesis::capability::{Surroundings, available, check, check_at, check_schedule, need_archive, need_archive_disk,
        need_disks};
    use nemesis::client_clock::{ClientClock, DEFINITION};
    use nemesis::clock::{Clocks, DEFINITION, Jump};
    use nemesis::corrupt::{Bits, Corrupt, DEFINITION};
    use nemesis::deck::{Deck, Draw};
    use nemesis::definition::{Definition, Lasts, Need, Rhythm, Targets};
    use nemesis::definition::{Frequency, Lifetime};
    use nemesis::disk_error::DEFINITION;
    use nemesis::disk_full::DEFINITION;
    use nemesis::disk_hang::DEFINITION;
    use nemesis::disk_slow::DEFINITION;
    use nemesis::explore::{Action, Episode, Explorer, Hit, Phase, Role, RoundLog, Site, Situation};
    use nemesis::heal::{HealReport, heal};
    use nemesis::hold::{DEFINITION, Hold, Packets};
    use nemesis::journal::{FAULTS_FILE, FaultJournal, Origin, PROCESSES_FILE, ProcessJournal};
    use nemesis::kill::{DEFINITION, Kill};
    use nemesis::lag::{DEFINITION, Lag};
    use nemesis::links::{Link, Shape, all, bridge, isolate, majority_ring, one_way, reachable};
    use nemesis::lose_everything::{DEFINITION, LoseEverything};
    use nemesis::maintenance::{DEFINITION, Maintenance};
    use nemesis::members::{Change, DEFINITION, Members};
    use nemesis::partition::{DEFINITION, Partition};
    use nemesis::pause::{DEFINITION, Pause};
    use nemesis::plan::FaultPlan;
    use nemesis::plan::{Plan, PlannedFault, Variant};
    use nemesis::power_loss::{DEFINITION, PowerLoss, Survivors};
    use nemesis::reboot::{DEFINITION, Reboot};
    use nemesis::runner::{ExecutionSummary, NOT_UNDONE, execute, execute_round};
    use nemesis::runner::{Observer, Summary, UnexpectedExit, run};
    use nemesis::scenario::{LoadControl, RequestKind, Scenario, Variant};
    use nemesis::schedule::Schedule;
    use nemesis::slow_link::{DEFINITION, Quality, SlowLink};
    use nemesis::starve::{DEFINITION, Starve};
    use nemesis::stream::Stream;
    use nemesis::targets::Target;
    use nemesis::transfer::{DEFINITION, Transfer};
    use nemesis::upgrade::{DEFINITION, Direction, Upgrade};
    use nemesis::view::View;
    use nemesis::{Aim, Clock, Context, Definition, Details, Effect, Error, FaultJournal, HealReport, Impairments, Kind,
        Nemesis, Observer, Place, Plan, PlannedFault, ProcessJournal, Result, Summary, Surroundings, Target,
        UnexpectedExit, Variant, View, When, archive, available, capability, check, check_at, check_schedule,
        client_clock, clock, corrupt, deck, definition, disk_error, disk_full, disk_hang, disk_slow, heal, hold,
        journal, kill, lag, links, lose_everything, maintenance, members, need_archive, need_archive_disk, need_disks,
        of, partition, pause, plan, power_loss, reboot, run, runner, schedule, slow_link, starve, stream, targets,
        transfer, upgrade, view};
    use nemesis::{Capabilities, CrashLoop, ExecutionSummary, FaultPlan, FaultTarget, FileTrigger, RestoreTimes,
        ScheduledFault, Supervisor, check_faults, create, execute, explore, restore, run_supervised, scenario};
}

methods! {
    nemesis::Clock: at, instant, new, now, start, time_of;
    nemesis::Context: admin, archive, forget, node, process, server, servers, start_server, status;
    nemesis::Details: when_file, when_skip;
    nemesis::Kind: ALL, DEFAULT, definition, description, name;
    nemesis::Plan: adapt, check, count, downgrades, from_faults, kinds, late_node, normalize, of, one_by_one, overlap,
        paces_itself, quiet, upgrade_once;
    nemesis::ScheduledFault: new;
    nemesis::Supervisor: abandon, crash_loop, has_seen_exit, poll, request_restart;
    nemesis::Surroundings: of;
    nemesis::archive::Archive: new;
    nemesis::capability::Capabilities: from_environment, of;
    nemesis::clock::Clocks: new;
    nemesis::explore::Action: applies_at, is_crash, kind, min_nodes;
    nemesis::explore::Explorer: EXCLUDABLE, actions, activity, added_sync, choose_rare_snapshots, coverage, end_round,
        episodes, exclude, fork, injections, is_for_coverage, is_proving_failure, load, mark_as_old, prefer_coverage,
        recovery_time, repeated_scenario, repeating, take_round, why_idle, with_added_sync;
    nemesis::heal::HealReport: is_clean;
    nemesis::journal::FaultJournal: append, create;
    nemesis::journal::ProcessJournal: create, started;
    nemesis::links::Shape: description, least_nodes;
    nemesis::links::Shape: min_nodes;
    nemesis::members::Members: new;
    nemesis::plan::FaultPlan: adapt, check, count, downgrades, from_faults, kinds, late_node, normalize, one_by_one,
        overlap, paces_itself, quiet, upgrade_once;
    nemesis::plan::Plan: check, count, downgrades, kinds, normalize, of, one_by_one, overlap, paces_itself, quiet,
        upgrade_once;
    nemesis::plan::PlannedFault: title, traits;
    nemesis::plan::PlannedFault: without_crash_point;
    nemesis::scenario::LoadControl: is_forced, is_paused, is_silent, record_completion, record_invocation, wanted;
    nemesis::scenario::Scenario: about, built_in, built_in_files, describe, hits, is_empty, kinds, name, parse, shorter,
        situations, tears_writes, to_yaml, uses_crash_points, why_unavailable, with_power_losses_as,
        without_network_faults, without_points;
    nemesis::schedule::Schedule: generate;
    nemesis::schedule::Schedule: new, plan;
    nemesis::slow_link::SlowLink: new;
    nemesis::stream::Stream: below, between, coin, derive;
    nemesis::targets::Target: ROLES, exists_among, helper, resolve;
    nemesis::upgrade::Upgrade: new;
    nemesis::view::View: blemish;
    nemesis::view::View: leader, nodes, status, summary, take, tells_leader, why_not_whole;
    nemesis::view::View: reports_roles, why_unhealthy;
}

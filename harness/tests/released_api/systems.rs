//! The released names of the crate `systems`.

paths! {
    use systems::backups::{Backup, BackupPolicy, Backups, INTERVAL_SETTING, RestoreError};
    use systems::client_clocks::{ClientClocks, Skew};
    use systems::described::ask::{Ask, Connections, Several};
    use systems::described::by_hand::Sent;
    use systems::described::description::{Addresses, ByPlace, ClientProgram, Description, List, Maelstrom, Means,
        Nothing, Of, Server, Setting, Settings, User, Within};
    use systems::described::description::{DurationField, EmptyResolver, Extensions, FirstOrOthers, ListScope, LogRules,
        SettingMeaning};
    use systems::described::maintenance::{MaintenanceScope, MaintenanceTask};
    use systems::described::manual_commands::SentOperation;
    use systems::described::operations::{KNOWN, name, outcome, value};
    use systems::described::request::{Connections, OneOrMany, Request};
    use systems::described::shipped::{all, installed};
    use systems::described::template::{Check, Name, Names, Template};
    use systems::described::template::{Placeholder, Resolver};
    use systems::described::upkeep::{Upkeep, Where};
    use systems::described::{Described, Description, add_imports, ask, by_hand, description, join, named_files,
        operations, shipped, template, upkeep};
    use systems::described::{HELPER_EXITS, maintenance, manual_commands, request};
    use systems::durability::{CHECK_SETTING, Integrity, LossCause, PermittedLoss, Remainder, Storage};
    use systems::image::{Defaults, Image, Source};
    use systems::last_words::{BYTES, begins_crash, of};
    use systems::log_excerpt::{BYTES, Severity, begins_crash, cause, excerpt, one_line, readable, severity};
    use systems::maelstrom::BUILT_IN;
    use systems::maelstrom::node::Node;
    use systems::maelstrom::{CARRIED, PORT, Workload, node};
    use systems::null::{NAME, Null};
    use systems::registry::{Options, SystemDoc, by_name, described, file, list};
    use systems::strata::BUILT_IN;
    use systems::strata::operations::ExchangeStep;
    use systems::strata::operations::{Exchange, Failure, Turn, supports};
    use systems::strata::settings::docs;
    use systems::strata::{CARRIED, CLIENT_PORT, NAME, PEER_PORT, Strata, operations, settings};
    use systems::suggest::{hint, nearest};
    use systems::{Admin, Archive, Client, Durability, Error, Guarantees, Interval, IntervalSetting, Meaning, Monitor,
        Null, Processes, Releases, Result, SERVERS_OWN, ServerStatus, Servers, SettingDoc, Strata, System,
        USUALLY_ANSWERS, USUALLY_LATE, Unit, archive_folder, by_name, client_clocks, data_folder, described, image,
        last_words, list, maelstrom, null, registry, shared_folder, strata, suggest};
    use systems::{Backups, Clients, DEFAULT_SLOW_RESPONSE, DEFAULT_STARTUP_TIMEOUT, Exchange, LogFiles, RemovedMember,
        Restart, SERVER_DEFAULT, SnapshotRules, Snapshots, Tunable, archive_dir, backups, data_dir, durability,
        log_excerpt, shared_dir};
}

methods! {
    systems::Processes: adopt, clear, exit_report, forget, get, logs, of, start, stop;
    systems::Processes: log, new;
    systems::Releases: choose, new_program, of, offer;
    systems::Releases: new;
    systems::Unit: interval, text;
    systems::client_clocks::ClientClocks: clear_skew, set_skew, skewed_readings;
    systems::client_clocks::ClientClocks: read, set_right, set_wrong, wrong_readings;
    systems::described::Described: at, new;
    systems::described::ask::Ask: check, done, send, shown;
    systems::described::ask::Connections: kept, through;
    systems::described::by_hand::Sent: command;
    systems::described::description::Description: docs, image_name, is_of_the_command, open, parse, settle,
        shares_folder, source;
    systems::described::description::Description: is_command_line_only, is_library, resolve_settings, schema,
        server_program, to_json_with_former_names, uses_shared_dir;
    systems::described::description::Extensions: parse;
    systems::described::manual_commands::SentOperation: command;
    systems::described::request::Connections: kept, persistent, through;
    systems::described::request::Request: check, describe, done, is_success, send, shown;
    systems::described::template::Template: check, fill, fill_json, names;
    systems::durability::PermittedLoss: covers, is_bounded;
    systems::image::Defaults: command, path, variables;
    systems::image::Image: find, open, user;
    systems::image::Source: of, path;
    systems::image::Source: parse;
    systems::maelstrom::node::Node: run;
    systems::null::Null: new;
    systems::strata::Strata: built_in;
    systems::strata::Strata: carried, new;
    systems::strata::operations::Exchange: answered, begin;
    systems::strata::operations::Exchange: on_response;
}

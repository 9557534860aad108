//! The step `stop`, and an `inject` in the phase `shutdown`.

use super::super::chain::{Chain, Chained};
use super::super::window::Window;
use super::{Acted, Halt, Play, Played};
use crate::cluster::servers::target_nodes;
use crate::explore::Phase;
use crate::faults::stop::GracefulStop;
use crate::runner::injection::Injection;
use crate::scenario::step::{Inject, Names, NewSettings, Release, Stop, Values};
use crate::{FaultKind, ScheduledFault, Target};
use std::collections::BTreeMap;
use testbed::NodeId;
use tokio::sync::{oneshot, watch};

impl Play<'_, '_, '_> {
    pub(super) async fn stop(&mut self, step: &mut Stop) -> Played<Acted> {
        let run = self.round.run;
        let mut nodes = self.servers(&step.target).await?;
        nodes.retain(|node| !self.is_silenced(node));
        if nodes.is_empty() {
            return Ok(Acted::No);
        }
        let settings = match &mut step.set {
            Some(NewSettings::Given(settings)) => settings.0.clone(),
            Some(open) => {
                let drawn = self.draw_settings();
                *open = NewSettings::Given(Values(drawn.clone()));
                drawn
            }
            None => BTreeMap::new(),
        };
        if let Some(fixed) = settings
            .keys()
            .find(|name| !run.ctx.servers().is_ok_and(|servers| servers.can_set(name)))
        {
            return Err(Halt::Abandoned(format!(
                "a restart cannot change the setting `{fixed}`"
            )));
        }
        let mut injection = self.graceful_stop(nodes.clone());
        match step.release {
            Some(Release::New) => injection.variant = Some("upgrade"),
            Some(Release::Old) => injection.variant = Some("rollback"),
            None => {}
        }
        let started = run.start(injection, || ()).await;
        run.unwatched.lock().retain(|node| !nodes.contains(node));
        self.keep(started?, step.label.clone(), step.target.clone())?;
        if let Some(active) = self.active.last_mut() {
            active.settings = settings;
        }
        if let Some((release, releases)) = step.release.zip(run.ctx.servers()?.releases()) {
            let upgraded = &mut *self.round.upgraded.lock();
            upgraded.retain(|node| !nodes.contains(node));
            for node in nodes {
                releases.choose(&node, release == Release::New);
                upgraded.extend((release == Release::New).then_some(node));
            }
        }
        Ok(Acted::Yes)
    }

    /// Stops the window's first server, and runs a chain in a window that lasts until it has exited.
    pub(super) async fn during_shutdown(
        &mut self,
        step: &Inject,
        mut window: Window,
        chain: Chain,
    ) -> Played<Chained> {
        let (round, run) = (self.round, self.round.run);
        round.stream.lock().shuffle(&mut window.nodes);
        window.nodes.truncate(1);
        let node = window.nodes[0].0.clone();
        let injection = self.graceful_stop(vec![node.clone()]);
        let ((done, is_done), (armed, is_armed)) = (watch::channel(false), oneshot::channel());
        let stop = async {
            let _ = is_armed.await;
            let started = run.start(injection, || ()).await;
            done.send_replace(true);
            started
        };
        let window = window.until_done(Phase::Shutdown, armed, is_done);
        let (chained, started) = tokio::join!(round.chain(window, None, &self.view, chain), stop);
        run.unwatched.lock().retain(|other| *other != node);
        let mut chained = chained?;
        self.keep(started?, None, Names::default())?;
        if let Some(stopped) = self.active.pop_if(|_| !step.stay_down) {
            self.heal_one(stopped).await?;
            self.finish_restarts().await?;
        }
        chained.victim = Some(node);
        Ok(chained)
    }

    /// Numbers a stop. Its servers are not supervised until the caller says so.
    fn graceful_stop(&mut self, nodes: Vec<NodeId>) -> Injection {
        let round = self.round;
        self.needs_scenario();
        // A held operation, or a disk that has failed, may keep a server from exiting.
        let is_excused = !round.is_undamaged()
            || nodes.iter().any(|node| {
                self.active_on(node)
                    .any(|active| active.fault.kind != FaultKind::Maintenance)
            });
        let limit = round.conditions.promises.shutdown.filter(|_| !is_excused);
        round.run.unwatched.lock().extend(nodes.iter().cloned());
        let target = target_nodes(nodes, &self.view);
        Injection {
            nemesis: Box::new(GracefulStop::new(
                limit,
                round.failed_processes.clone(),
                std::mem::take(&mut self.tasks_at_stop),
            )),
            ..Injection::new(
                &self.begin(
                    ScheduledFault::new(FaultKind::Stop, Target::One, 0),
                    &target,
                ),
                target,
            )
        }
    }

    /// Draws another value for one setting.
    fn draw_settings(&self) -> BTreeMap<String, String> {
        let (round, mut changes) = (self.round, Vec::new());
        for (name, values) in &round.conditions.changeable {
            let current = round.run.ctx.system.setting(name);
            let default = round
                .run
                .ctx
                .system
                .settings()
                .into_iter()
                .find(|setting| setting.key == *name);
            let default = default
                .map(|setting| setting.default)
                .filter(|default| *default != systems::SERVER_DEFAULT);
            let others = values
                .iter()
                .map(String::as_str)
                .chain(default)
                .filter(|value| Some(*value) != current.as_deref());
            changes.extend(others.map(|value| ((*name).to_owned(), value.to_owned())));
        }
        round
            .stream
            .lock()
            .pick(&changes)
            .cloned()
            .into_iter()
            .collect()
    }

    /// Starts servers with these settings in place of the round's. They stay until the next call, so that a server which
    /// exits gets them again.
    pub(super) async fn start_servers(
        &self,
        nodes: &[NodeId],
        settings: &BTreeMap<String, String>,
    ) {
        let (round, ctx) = (self.round, self.round.run.ctx);
        let set = |settings: &BTreeMap<String, String>| {
            let servers = ctx.system.servers().filter(|_| !settings.is_empty());
            if let Some(Err(error)) = servers.map(|servers| servers.set(settings)) {
                round
                    .episode
                    .lock()
                    .abandoned
                    .get_or_insert(error.to_string());
            }
        };
        let current = |name: &String| Some((name.clone(), ctx.system.setting(name)?));
        set(&round.replaced_settings.lock());
        *round.replaced_settings.lock() = settings.keys().filter_map(current).collect();
        set(settings);
        for node in nodes {
            // The end of the healing starts it again, and reports the error.
            if let Err(error) = ctx.running_or_started(node).await {
                tracing::warn!(%node, %error, "cannot start the server");
            }
        }
    }
}

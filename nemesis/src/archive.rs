//! Archive: what a system keeps outside of its servers can't be reached, is full or slow; and in some of these troubles,
//! everything else is lost.
//!
//! Proof: a file that is written and synced there meets the same. Servers must go on as if nothing had happened. Afterwards it
//! works again, and the leader says that the archive is near. What is lost besides is proved as of `lose-everything`.

use crate::deck::{self, Deck};
use crate::definition::{Definition, Lasts, Need, Rhythm, Targets, servers_end, servers_live};
use crate::disks::{order, prove};
use crate::lose_everything::LoseEverything;
use crate::names::named;
use crate::{
    Aim, Context, Effect, Error, Kind, Nemesis, PlannedFault, Result, Stream, Target, View,
};
use async_trait::async_trait;
use checker::history::faults::{FaultColor, FaultTraits};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use testbed::disk::{Disk, Trouble};

/// What each read and sync of a slow archive takes more.
const LONGER: Duration = Duration::from_millis(50);
/// From the trouble with the archive to the loss of everything: so far behind is it then.
const BEHIND: Duration = Duration::from_secs(2);
/// An archive is near if it lacks no more than this.
const NEAR_MS: u64 = 5_000;
/// At the start there is none, and after long troubles servers try again only now and then.
pub(crate) const COMES_WITHIN: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(100);

pub static DEFINITION: Definition = Definition {
    name: "archive",
    description: "the archive can't be reached, is full or slow; servers go on, or are all lost meanwhile",
    least_nodes: 1,
    needs: &[Need::ArchiveDisk],
    rhythm: Rhythm::Rounds(1),
    lasts: Lasts::AsDrawn,
    overhead_ms: 2_000,
    // All servers use one archive.
    targets: Targets::Own(|_, seed| {
        let mut mishaps = Deck::new(seed, "archive", Mishap::ALL.to_vec());
        deck::by(move |_| (mishaps.draw().map(Into::into), Target::All))
    }),
    traits: |fault| match fault.way::<Mishap>().unwrap_or_default().loses_everything() {
        true => FaultTraits {
            takes_back: true,
            ..servers_end(FaultColor::Ink)
        },
        false => servers_live(FaultColor::Amber),
    },
    create: |fault| Box::new(Archive::new(fault.way().unwrap_or_default())),
};

named! {
    /// What becomes of the archive, and of everything else.
    #[derive(Default)]
    pub enum Mishap {
        /// What is read there or written fails.
        #[default]
        Unreachable = "unreachable",
        /// It takes nothing more.
        Full = "full",
        /// It takes its time.
        Slow = "slow",
        /// It can't be reached for two seconds when everything is lost, and can again afterwards.
        LostWhileUnreachable = "lost-while-unreachable",
        /// It is slow when everything is lost, and stays so while that comes back.
        LostWhileSlow = "lost-while-slow",
    }
}

impl Mishap {
    fn trouble(self) -> Trouble {
        match self {
            Mishap::Unreachable | Mishap::LostWhileUnreachable => Trouble::Errors,
            Mishap::Full => Trouble::Full,
            Mishap::Slow | Mishap::LostWhileSlow => Trouble::Slow(LONGER),
        }
    }

    fn loses_everything(self) -> bool {
        matches!(self, Mishap::LostWhileUnreachable | Mishap::LostWhileSlow)
    }
}

pub struct Archive {
    mishap: Mishap,
    /// Noted before its disk is touched.
    hit: bool,
    /// Requests that met the trouble, as the first try to heal found them.
    met: Option<u64>,
    loss: LoseEverything,
}

impl Archive {
    pub fn new(mishap: Mishap) -> Self {
        Self {
            mishap,
            hit: false,
            met: None,
            loss: LoseEverything::default(),
        }
    }
}

/// What the archive is on.
fn disk(ctx: &Context) -> Result<Arc<dyn Disk>> {
    let disk = ctx.env.shared_disk();
    disk.ok_or_else(|| Error::Failed("the archive is on no disk that can be made to fail".into()))
}

#[async_trait]
impl Nemesis for Archive {
    fn kind(&self) -> Kind {
        Kind::Archive
    }

    fn limit(&self) -> Duration {
        self.loss.limit() + BEHIND + COMES_WITHIN
    }

    fn aim(&self, fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        if self.mishap.loses_everything() {
            return self.loss.aim(fault, view, stream);
        }
        // Whoever leads goes on.
        Ok(Aim::at_serving(Target::All.resolve(view, stream)?, view))
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let disk = disk(ctx)?;
        let trouble = self.mishap.trouble();
        comes_near(ctx, NEAR_MS).await?;
        self.hit = true;
        disk.set_trouble(trouble);
        let mut effect = Effect::nothing(ctx);
        let met = prove(&disk, "the archive", trouble).await?;
        if self.mishap.loses_everything() {
            tokio::time::sleep(BEHIND).await;
            effect = self.loss.inject(ctx, aim).await?;
        }
        effect.proof.insert("archive".into(), json!(met));
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let mut effect = Effect::nothing(ctx);
        if !self.hit {
            return Ok(effect);
        }
        let disk = disk(ctx)?;
        let met = *self.met.get_or_insert(disk.met());
        if self.mishap == Mishap::LostWhileSlow {
            effect = self.loss.heal(ctx).await?;
            disk.set_trouble(Trouble::None);
        } else {
            disk.set_trouble(Trouble::None);
            if self.mishap.loses_everything() {
                effect = self.loss.heal(ctx).await?;
            }
        }
        if let Err(error) = order(&disk, |disk| disk.probe()).await? {
            return Err(Error::Failed(format!("the archive fails still: {error}")));
        }
        let lag_ms = comes_near(ctx, NEAR_MS).await?;
        self.hit = false;
        let text = format!("{met} requests of servers had met it; {lag_ms} ms behind by now");
        effect.proof.insert("archive".into(), json!(text));
        Ok(effect)
    }
}

/// Waits until a server says that there is an archive, which lacks no more than this; how much it is.
pub(crate) async fn comes_near(ctx: &Context, most_ms: u64) -> Result<u64> {
    let look = || async {
        let mut least = None;
        for node in ctx.env.nodes() {
            // Others may be up.
            let status = ctx.status(node.id(), Duration::from_secs(1)).await;
            let status = status.ok().filter(|status| status.archive_index > Some(0));
            let lag = status.and_then(|status| status.archive_lag_ms);
            least = lag.into_iter().chain(least).min();
        }
        Err(Error::Failed(match least {
            Some(lag_ms) if lag_ms <= most_ms => return Ok(lag_ms),
            Some(lag_ms) => format!("the archive stays {lag_ms} ms behind"),
            None => "no server says that anything was archived".into(),
        }))
    };
    crate::until(COMES_WITHIN, LOOK_EVERY, look).await
}

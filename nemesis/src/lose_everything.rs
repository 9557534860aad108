//! Lose everything: all servers end at once, and all that they ever stored is gone. They come back from the archive.
//!
//! Proof: as of a kill, of every node, and that its data folder is no more; afterwards what each got from the archive. What
//! the archive lacked is lost: that is judged by how far behind it was said to be.

use crate::archive::comes_near;
use crate::definition::{Definition, Lasts, Need, Rhythm, Targets, servers_end};
use crate::kill::Kill;
use crate::{
    Aim, Context, Effect, Error, Kind, Nemesis, PlannedFault, Result, Stream, Target, View, servers,
};
use async_trait::async_trait;
use checker::history::faults::{FaultColor, FaultTraits};
use futures::future::try_join_all;
use std::time::Duration;
use testbed::NodeId;

pub static DEFINITION: Definition = Definition {
    name: "lose-everything",
    description: "all servers end at once and their data is removed; they are restored from the archive",
    least_nodes: 1,
    needs: &[Need::Archive],
    rhythm: Rhythm::Rounds(1),
    lasts: Lasts::AsDrawn,
    overhead_ms: 1_500,
    targets: Targets::Always(Target::All),
    traits: |_| FaultTraits {
        takes_back: true,
        ..servers_end(FaultColor::Ink)
    },
    create: |_| Box::new(LoseEverything::default()),
};

#[derive(Default)]
pub struct LoseEverything {
    kill: Kill,
    /// Those whose data is gone, until they have that of the archive.
    lost: Vec<NodeId>,
}

#[async_trait]
impl Nemesis for LoseEverything {
    fn kind(&self) -> Kind {
        Kind::LoseEverything
    }

    /// An archive takes its time.
    fn limit(&self) -> Duration {
        Duration::from_secs(180)
    }

    fn aim(&self, _fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        Ok(servers::aim_at(Target::All.resolve(view, stream)?, view))
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        // From an archive that has nothing yet, nobody comes back.
        comes_near(ctx, u64::MAX).await?;
        let mut effect = self.kill.inject(ctx, aim).await?;
        for id in &aim.nodes {
            let node = ctx.node(id)?;
            let folder = systems::data_folder(node.as_ref());
            // One that can't be weighed may be gone already.
            let bytes = node.bytes(&folder).await.unwrap_or(0);
            self.lost.push(id.clone());
            node.remove_folder(&folder).await?;
            crate::disks::persist_wipe(ctx, id).await?;
            let left = node.bytes(&folder).await.unwrap_or(0);
            if left > 0 {
                return Err(Error::NoEffect(format!("{id} still has {left} bytes")));
            }
            effect.reword(id.as_str(), |gone| {
                format!("{gone}, and so are its {bytes} bytes of data")
            });
        }
        Ok(effect)
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let archive = ctx.archive()?;
        let limit = self.limit();
        let restored = self.lost.iter().map(|node| async move {
            let told = archive.restore(node, limit).await?;
            Ok::<_, Error>((node.to_string(), told))
        });
        let restored = try_join_all(restored).await?;
        self.lost.clear();
        let mut effect = self.kill.heal(ctx).await?;
        for (node, told) in restored {
            effect.reword(&node, |runs| format!("{told}; {runs}"));
        }
        Ok(effect)
    }
}

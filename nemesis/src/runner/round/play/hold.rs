//! An operation that is held at a point while other steps run.
//!
//! It may block them, which is no violation. It ends when it is healed, and the server must then recover.

use super::super::chain::{Chain, Chained};
use super::super::window::Window;
use super::Play;
use super::faults::Active;
use crate::Result;
use crate::points::Trap;

impl Play<'_, '_, '_> {
    /// Holds an operation in a window that begins with a healing. A server that is restarted by that is not waited for, since it
    /// may be held before it responds.
    pub(super) async fn hold(
        &mut self,
        mut window: Window,
        mut chain: Chain,
        healed: Option<Active>,
    ) -> Result<Chained> {
        let (round, mut chained) = (self.round, Chained::default());
        let mut trap = Trap::new(round.run.ctx);
        let armed = round.arm(&mut window, &mut trap, &mut chain).await;
        if let Some(active) = healed {
            self.heal_one(active).await?;
        }
        // A start that is held says nothing about how long starts take.
        self.forget_restart_times();
        let held = round.inject_when_hit(&window, armed, &mut trap, None, &self.view, chain.stall);
        if let Some(held) = held.await? {
            chained.hits.push(held.hit);
            chained.victim = Some(held.reached.node);
            chained.in_force = Some(held.injection);
        }
        Ok(chained)
    }
}

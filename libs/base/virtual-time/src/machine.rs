//! The faults of a whole machine: its clock, disk and link.

use std::time::Duration;

use crate::kernel::{Hardware, kernel, note, now};
use crate::network::{Link, Machine};

impl Machine {
    /// Adds a machine with a correct clock and a fast disk.
    pub fn add() -> Self {
        kernel(|kernel| {
            kernel.machines.push(Hardware::fast());
            Self(u8::try_from(kernel.machines.len() - 1).expect("at most 255 machines"))
        })
    }

    /// Reads or changes its disk's times and counters.
    pub fn hardware<T>(self, action: impl FnOnce(&mut Hardware) -> T) -> T {
        kernel(|kernel| action(&mut kernel.machines[usize::from(self.0)]))
    }

    /// Reads or changes its link's speed and counters.
    pub fn link<T>(self, action: impl FnOnce(&mut Link) -> T) -> T {
        kernel(|kernel| action(kernel.network.link(self)))
    }

    /// Makes its wall clock wrong by this much. 0 corrects it.
    pub fn set_clock_offset_ms(self, offset_ms: i64) {
        note(format_args!("the clock of {self:?} is {offset_ms} ms ahead"));
        self.hardware(|hardware| hardware.clock_offset_ms = offset_ms);
    }

    /// Holds its packets to `to`, but not those in the other direction.
    pub fn cut(self, to: Self) {
        note(format_args!("cut from {self:?} to {to:?}"));
        kernel(|kernel| kernel.network.cuts.insert((self, to)));
    }

    /// Cuts it off from all other servers. The test's clients still reach it.
    pub fn isolate(self) {
        note(format_args!("isolate {self:?}"));
        kernel(|kernel| {
            let others = (1..kernel.machines.len() as u8).map(Self);
            kernel.network.cuts.extend(others.flat_map(|other| [(self, other), (other, self)]));
        });
    }

    /// Takes its link down while `kill` ends its programs, so that their peers do not learn of it.
    pub fn cut_power(self, kill: impl FnOnce()) {
        self.link(|link| link.is_down = true);
        kill();
        kernel(|kernel| kernel.network.drop_packets_of(self));
    }

    /// Ends all its cuts, and brings its link up.
    pub fn heal(self) {
        note(format_args!("heal {self:?}"));
        kernel(|kernel| {
            kernel.network.cuts.retain(|&(from, to)| from != self && to != self);
            kernel.network.link(self).is_down = false;
            kernel.network.retransmit();
        });
    }

    /// Sleeps like a laptop: nothing runs, and only its wall clock counts the time.
    pub async fn suspend(self, duration: Duration) {
        note(format_args!("suspend {self:?}"));
        let began = now();
        self.hardware(|hardware| hardware.is_asleep = true);
        self.link(|link| link.is_down = true);
        tokio::time::sleep(duration).await;
        let slept = now() - began;
        self.hardware(|hardware| (hardware.is_asleep, hardware.slept) = (false, hardware.slept + slept));
        self.heal();
    }
}

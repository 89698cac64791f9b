//! The number of passes over a volume in use, which precede the pause for its last changes.

/// The most passes over a volume before it is paused.
const PASSES_MAX: usize = 3;
/// The bytes that a pass can read so quickly that another one would not shorten the pause.
const SMALL_EFFORT: u64 = 16 << 20;

/// The bytes that each pass has read.
#[derive(Default)]
pub(crate) struct Efforts(Vec<u64>);

impl Efforts {
    pub(crate) fn add(&mut self, effort: u64) {
        self.0.push(effort);
    }

    /// Returns whether another pass is likely to shorten the pause.
    pub(crate) fn suggest_another(&self) -> bool {
        let is_worthwhile = match self.0[..] {
            [] => true,
            [last] => last > SMALL_EFFORT,
            [.., former, last] => last > SMALL_EFFORT && last < former / 2,
        };
        is_worthwhile && self.0.len() < PASSES_MAX
    }
}

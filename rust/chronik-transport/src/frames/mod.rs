//! Length-prefixed frames on a byte stream, for client and peer connections.

mod input;
mod output;

pub use input::FrameReader;
pub use output::FrameWriter;

//! The cluster level: which metadata commands, peer messages and files a node may write.
//!
//! Every release supports a range of levels. A cluster runs at one level, which rises only when every registered node
//! supports the next one. A node therefore never writes something that another node cannot read.

use std::fmt;

/// A set of formats that all nodes of a cluster can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level(pub u16);

impl Level {
    /// The formats of release 0.1, which does not store or exchange a level.
    pub const V1: Level = Level(1);
    /// The formats that release 0.2 added.
    pub const V2: Level = Level(2);
    /// The highest level that this build supports. A new cluster starts at it.
    pub const LATEST: Level = Level::V2;
}

impl fmt::Display for Level {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

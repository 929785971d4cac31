//! The cluster level: which metadata commands, peer messages and files a node may write.
//!
//! A release runs at its own level and at the one before it. A cluster runs at one level, which rises only when every
//! registered node supports the next one. A node therefore never writes something that another node cannot read.
//!
//! The levels below [`Level::OLDEST`] occur only in stored data: in directories that are upgraded when they are opened, and
//! in metadata logs that are replayed.

use std::fmt;

/// A set of formats that all nodes of a cluster can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level(pub u16);

impl Level {
    /// The formats of release 0.1, which does not store or exchange a level.
    pub const V1: Level = Level(1);
    /// The formats that release 0.2 added.
    pub const V2: Level = Level(2);
    /// The formats that release 0.3 added.
    pub const V3: Level = Level(3);
    /// The formats that release 0.4 added.
    pub const V4: Level = Level(4);
    /// The formats that release 0.5 added.
    pub const V5: Level = Level(5);
    /// The formats that release 0.6 added.
    pub const V6: Level = Level(6);
    /// The formats that release 0.7 added.
    pub const V7: Level = Level(7);
    /// The formats that release 0.8 added.
    pub const V8: Level = Level(8);
    /// The formats that release 0.9 added.
    pub const V9: Level = Level(9);
    /// The lowest level at which this build runs, which is that of the previous release.
    pub const OLDEST: Level = Level::V8;
    /// The highest level that this build supports. A new cluster starts at it.
    pub const LATEST: Level = Level::V9;
}

impl fmt::Display for Level {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// The version of a chronik release.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReleaseVersion {
    pub major: u16,
    pub minor: u16,
    pub patch: u16,
}

impl ReleaseVersion {
    /// The version of this build.
    pub const CURRENT: ReleaseVersion = ReleaseVersion {
        major: parse_version_component(env!("CARGO_PKG_VERSION_MAJOR")),
        minor: parse_version_component(env!("CARGO_PKG_VERSION_MINOR")),
        patch: parse_version_component(env!("CARGO_PKG_VERSION_PATCH")),
    };
}

/// Parses one component of the package version at compile time.
const fn parse_version_component(text: &str) -> u16 {
    match u16::from_str_radix(text, 10) {
        Ok(number) => number,
        Err(_) => u16::MAX,
    }
}

impl fmt::Display for ReleaseVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

/// The release of a binary and the range of levels at which it can run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LevelSupport {
    pub release: ReleaseVersion,
    /// The lowest supported level.
    pub min: Level,
    /// The highest supported level.
    pub max: Level,
}

impl LevelSupport {
    /// The levels that this build supports.
    pub const CURRENT: LevelSupport =
        LevelSupport { release: ReleaseVersion::CURRENT, min: Level::OLDEST, max: Level::LATEST };

    /// Whether the binary can run at `level`.
    pub fn includes(&self, level: Level) -> bool {
        (self.min..=self.max).contains(&level)
    }
}

impl fmt::Display for LevelSupport {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "release {}, which supports ", self.release)?;
        if self.min == self.max {
            write!(formatter, "only level {}", self.max)
        } else {
            write!(formatter, "levels {} to {}", self.min, self.max)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The major and minor version that introduced each level.
    const INTRODUCED: [(Level, (u16, u16)); 9] = [
        (Level::V1, (0, 1)),
        (Level::V2, (0, 2)),
        (Level::V3, (0, 3)),
        (Level::V4, (0, 4)),
        (Level::V5, (0, 5)),
        (Level::V6, (0, 6)),
        (Level::V7, (0, 7)),
        (Level::V8, (0, 8)),
        (Level::V9, (0, 9)),
    ];

    #[test]
    fn the_package_version_rises_with_the_level() {
        assert!(INTRODUCED.is_sorted_by(|a, b| a.0.0 + 1 == b.0.0 && a.1 < b.1));
        let (level, version) = INTRODUCED[INTRODUCED.len() - 1];
        assert_eq!(level, Level::LATEST, "a new level needs a new minor version; add both to the table");
        assert_eq!(Level::OLDEST.0 + 1, Level::LATEST.0, "a release runs at two levels");
        let ReleaseVersion { major, minor, .. } = ReleaseVersion::CURRENT;
        assert!((major, minor) >= version, "raise the package version to {version:?}");
        assert!(env!("CARGO_PKG_VERSION").starts_with(&ReleaseVersion::CURRENT.to_string()));
    }
}

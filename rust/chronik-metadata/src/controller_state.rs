//! The state to which `apply` applies actions, and which the controller owns.

use crate::image::MetaImage;

/// The part of the controller's state that actions modify.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ControllerState {
    /// The working copy of the image, which is published after each command.
    pub(crate) image: MetaImage,
    /// The number of partitions created so far, which is the round-robin position for `placement`.
    pub(crate) cursor: u64,
}

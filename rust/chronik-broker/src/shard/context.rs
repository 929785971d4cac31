//! The dependencies from which the parts of a shard's broker are constructed.

use std::rc::Rc;
use std::sync::Arc;

use crate::state::hosts::Hosts;
use crate::state::node_state::NodeState;
use crate::state::runtime::Runtime;

/// The node-wide parts, access to the node's replicas, and the runtime. Only constructors receive it: a part stores the
/// handles that it uses, so that its fields show what it can access.
#[derive(Clone)]
pub(crate) struct ShardContext {
    pub(crate) node: Arc<NodeState>,
    pub(crate) hosts: Hosts,
    pub(crate) runtime: Rc<dyn Runtime>,
}

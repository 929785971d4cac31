//! The lease under which a shard authenticates and authorizes clients with its node's copy of the users and ACLs.
//!
//! A round trip for every request would be too slow. Instead, passing the metadata read gate confirms the copy for
//! [`limits::ACCESS_LEASE_MS`], counted from the moment at which the shard *entered* the gate. A change of users or ACLs is
//! acknowledged only when every node has applied it, or when that time has passed since its commit. A lease that does not cover
//! the change was requested before the commit, and has therefore expired by then.
//!
//! This is the only rule that depends on clocks. It needs their rates to differ by less than [`limits::ACCESS_LEASE_MARGIN_MS`]
//! per lease. A shard renews its lease only while requests need it, so a cluster without security sends no messages for it.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;
use tokio::sync::{Mutex, watch};

use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::controller::ControllerClient;
use crate::state::runtime::timeout_at;

#[derive(Clone, Copy, Default)]
struct Lease {
    /// When the shard entered the gate that it has passed last.
    confirmed_ms: Option<u64>,
    /// Whether the last attempt to renew the lease has failed. Requests then do not wait for the next one.
    has_failed: bool,
}

impl Lease {
    fn is_younger(&self, age_ms: u64, at_ms: u64) -> bool {
        self.confirmed_ms.is_some_and(|confirmed_ms| at_ms < confirmed_ms + age_ms)
    }
}

pub(crate) struct AccessLease {
    context: ShardContext,
    controller: Rc<ControllerClient>,
    lease: watch::Sender<Lease>,
    is_renewing: Cell<bool>,
    /// Held by the first request that waits. The lock is fair, so the batches of a connection keep their order.
    wait_order: Mutex<()>,
}

impl AccessLease {
    pub(crate) fn new(context: ShardContext, controller: Rc<ControllerClient>) -> Rc<AccessLease> {
        let (lease, is_renewing, wait_order) = Default::default();
        Rc::new(AccessLease { context, controller, lease, is_renewing, wait_order })
    }

    /// Whether the node has every change of users and ACLs that has been acknowledged so far. Never waits.
    pub(crate) fn is_valid(&self) -> bool {
        self.lease.borrow().is_younger(limits::ACCESS_LEASE_MS, self.context.runtime.now_ms())
    }

    /// Waits until the node has every change of users and ACLs that was acknowledged before this call. Returns false if an attempt
    /// to confirm that has failed.
    pub(crate) async fn confirm(self: &Rc<Self>) -> bool {
        let arrived_ms = self.context.runtime.now_ms();
        self.renew_if_due(arrived_ms);
        if (self.is_valid() && self.wait_order.try_lock().is_ok()) || self.is_ignored() {
            return true;
        }
        // Boxed, so that this rare case does not enlarge the future of every request.
        Box::pin(self.await_renewal(arrived_ms)).await
    }

    fn is_ignored(&self) -> bool {
        is_injected(Mutant::AuthorizedBeforeCatchingUp)
            || (is_injected(Mutant::AccessLeaseNeverExpires) && self.lease.borrow().confirmed_ms.is_some())
    }

    async fn await_renewal(self: &Rc<Self>, arrived_ms: u64) -> bool {
        let _in_order = self.wait_order.lock().await;
        let mut leases = self.lease.subscribe();
        loop {
            let lease = *leases.borrow_and_update();
            if lease.is_younger(limits::ACCESS_LEASE_MS, arrived_ms) {
                return true;
            }
            // On a slow link, a renewal can succeed with a lease that had expired before the request arrived.
            self.renew_if_due(arrived_ms);
            if lease.has_failed || leases.changed().await.is_err() {
                return false;
            }
        }
    }

    fn renew_if_due(self: &Rc<Self>, now_ms: u64) {
        if !self.lease.borrow().is_younger(limits::ACCESS_RENEWAL_MS, now_ms)
            && !self.is_renewing.replace(true)
        {
            self.context.runtime.spawn(Box::pin(Rc::clone(self).renew_with_retries()));
        }
    }

    async fn renew_with_retries(self: Rc<Self>) {
        let runtime = &self.context.runtime;
        let confirmed_ms = loop {
            let started_ms = runtime.now_ms();
            if let Some(confirmed_ms) = self.try_to_renew().await {
                break confirmed_ms;
            }
            self.lease.send_modify(|lease| lease.has_failed = true);
            runtime.sleep_until(started_ms + limits::CALL_RESEND_MS).await;
        };
        self.is_renewing.set(false);
        self.lease.send_replace(Lease { confirmed_ms: Some(confirmed_ms), has_failed: false });
    }

    /// Returns the time at which the shard has entered the gate, if it has passed it.
    async fn try_to_renew(&self) -> Option<u64> {
        let ShardContext { node, runtime, .. } = &self.context;
        let deadline = node.config.metadata_gate_deadline(runtime.now_ms());
        // A change waits only for the nodes that were registered before it.
        timeout_at(&**runtime, deadline.at_ms, node.membership.startup.await_registration()).await??;
        let entered_ms = runtime.now_ms();
        self.controller.pass_metadata_gate_by(deadline).await.ok()?;
        (node.membership.has_caught_up() && !*node.membership.startup.may_lack_revocations.borrow())
            .then_some(entered_ms)
    }

    /// Waits until no node serves a client without the change that has been committed at `offset`.
    pub(crate) async fn await_enforcement(&self, offset: Offset) {
        let ShardContext { node, runtime, .. } = &self.context;
        let expired_ms = runtime.now_ms() + limits::ACCESS_LEASE_MS + limits::ACCESS_LEASE_MARGIN_MS;
        if is_injected(Mutant::RevocationSkipsLeases) {
            self.controller.await_topics_on_live_nodes(offset, &[], expired_ms).await;
        } else if self.controller.await_image(expired_ms, |image| image.offset >= offset).await {
            let nodes = node.image().brokers.keys().copied().collect();
            self.controller.await_nodes(nodes, (offset, &[]), expired_ms, &BTreeSet::is_empty).await;
        }
    }
}

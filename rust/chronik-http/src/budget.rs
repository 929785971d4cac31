//! Bounds the memory of a listener's request bodies or responses, of which each client can hold only a share.

use std::sync::Arc;

use bytes::Bytes;
use chronik_broker::security::ANONYMOUS;
use chronik_broker::{
    Charge, FairBudget, ForwardedClient, MemoryBudget, MemoryUse, Reservation, guarded_bytes,
};

use crate::limits;

/// Returns the key under which a client gets its shares. Unauthenticated clients differ only by their address.
pub(crate) fn client_key(client: &ForwardedClient) -> String {
    if client.principal == ANONYMOUS { client.address.to_string() } else { client.principal.clone() }
}

pub(crate) struct PortBudget {
    clients: FairBudget,
    memory: Arc<MemoryBudget>,
}

/// The permission to keep a number of bytes in memory.
#[derive(Default)]
pub(crate) struct Allowance {
    bytes: usize,
    reservation: Option<(Reservation, Charge)>,
}

impl PortBudget {
    /// Creates a budget of `total_bytes`, or less if the node's memory limit is low.
    pub(crate) fn new(memory: &Arc<MemoryBudget>, total_bytes: usize, bytes_per_client: usize) -> PortBudget {
        let divisor = (limits::BODIES_BYTES_MAX + limits::RESPONSES_BYTES_MAX)
            .div_ceil(memory.share(MemoryUse::Http).max(1));
        PortBudget {
            clients: FairBudget::new(total_bytes / divisor, bytes_per_client / divisor),
            memory: Arc::clone(memory),
        }
    }

    fn allow(&self, bytes: usize, reservation: Option<Reservation>) -> Allowance {
        Allowance {
            bytes,
            reservation: reservation.map(|reserved| (reserved, self.memory.charge(MemoryUse::Http, bytes))),
        }
    }

    pub(crate) async fn reserve(&self, client: &ForwardedClient, bytes: usize) -> Allowance {
        if let Some(allowance) = self.try_reserve(client, bytes) {
            return allowance;
        }
        self.allow(bytes, Some(self.clients.reserve(&client_key(client), bytes).await))
    }

    pub(crate) fn try_reserve(&self, client: &ForwardedClient, bytes: usize) -> Option<Allowance> {
        let is_counted = bytes > limits::UNCOUNTED_BYTES_MAX;
        let reservation =
            if is_counted { Some(self.clients.try_reserve(&client_key(client), bytes)?) } else { None };
        Some(self.allow(bytes, reservation))
    }
}

impl Allowance {
    pub(crate) fn covers(&self, bytes: usize) -> bool {
        bytes <= self.bytes
    }

    /// Returns `data`, which counts toward the budget until its last clone is dropped. The unused rest is released.
    pub(crate) fn attach_to(self, data: Bytes) -> Bytes {
        let Some((mut reservation, mut charge)) = self.reservation else { return data };
        reservation.shrink_to(data.len());
        charge.set(data.len());
        guarded_bytes(data, (reservation, charge))
    }
}

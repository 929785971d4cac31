//! Bounds the memory of a listener's request bodies or responses, of which each client can hold only a share.

use bytes::Bytes;
use chronik_broker::security::ANONYMOUS;
use chronik_broker::{FairBudget, ForwardedClient, Reservation};

use crate::limits;

/// Returns the key under which a client gets its shares. Unauthenticated clients differ only by their address.
pub(crate) fn client_key(client: &ForwardedClient) -> String {
    if client.principal == ANONYMOUS { client.address.to_string() } else { client.principal.clone() }
}

pub(crate) struct MemoryBudget(FairBudget);

/// The permission to keep a number of bytes in memory.
#[derive(Default)]
pub(crate) struct Allowance {
    bytes: usize,
    reservation: Option<Reservation>,
}

impl MemoryBudget {
    pub(crate) fn new(total_bytes: usize, bytes_per_client: usize) -> MemoryBudget {
        MemoryBudget(FairBudget::new(total_bytes, bytes_per_client))
    }

    pub(crate) async fn reserve(&self, client: &ForwardedClient, bytes: usize) -> Allowance {
        if let Some(allowance) = self.try_reserve(client, bytes) {
            return allowance;
        }
        Allowance { bytes, reservation: Some(self.0.reserve(&client_key(client), bytes).await) }
    }

    pub(crate) fn try_reserve(&self, client: &ForwardedClient, bytes: usize) -> Option<Allowance> {
        let is_counted = bytes > limits::UNCOUNTED_BYTES_MAX;
        let reservation =
            if is_counted { Some(self.0.try_reserve(&client_key(client), bytes)?) } else { None };
        Some(Allowance { bytes, reservation })
    }
}

impl Allowance {
    pub(crate) fn covers(&self, bytes: usize) -> bool {
        bytes <= self.bytes
    }

    /// Returns `data`, which counts toward the budget until its last clone is dropped. The unused rest is released.
    pub(crate) fn attach_to(self, data: Bytes) -> Bytes {
        let Some(mut reservation) = self.reservation else { return data };
        reservation.shrink_to(data.len());
        Bytes::from_owner(CountedBytes { data, _reservation: reservation })
    }
}

struct CountedBytes {
    data: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for CountedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

//! The requests of a timeline: those in flight, and the newest completed ones. Each category has its own
//! capacity, so that a flood of empty fetches cannot evict the one error that a user is looking for.

use std::collections::VecDeque;

use chronik_wire::api::ApiKey;

use super::event::Request;
use crate::limits;
use crate::state::client_api::ClientApi;

/// A category of completed requests. A request evicts only older requests of the same category.
enum RequestCategory {
    /// Requests that clients repeat while they are idle.
    Polls,
    /// Requests that wrote or read records.
    Records,
    Errors,
    Others,
}

/// Identifies a request while it is in flight. The number detects that its slot has been reused.
#[derive(Debug, Clone, Copy)]
pub(super) struct RequestKey {
    slot: usize,
    number: u64,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    /// Slots with the number of a request and the request itself. The number of connections bounds their
    /// count.
    in_flight: Vec<(u64, Option<Request>)>,
    free_slots: Vec<usize>,
    last_number: u64,
    ended: [VecDeque<Request>; RequestCategory::Others as usize + 1],
    pub(super) left_out: u64,
}

impl Requests {
    /// Discards all requests. Numbering continues, so that old keys stay invalid.
    pub(super) fn clear(&mut self) {
        *self = Requests { last_number: self.last_number, ..Requests::default() };
    }

    pub(super) fn begin(&mut self, request: Request) -> RequestKey {
        self.last_number += 1;
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.in_flight.push((0, None));
            self.in_flight.len() - 1
        });
        self.in_flight[slot] = (self.last_number, Some(request));
        RequestKey { slot, number: self.last_number }
    }

    pub(super) fn get(&mut self, key: RequestKey) -> Option<&mut Request> {
        self.in_flight.get_mut(key.slot).filter(|(number, _)| *number == key.number)?.1.as_mut()
    }

    pub(super) fn end(&mut self, key: RequestKey) {
        let Some(category) = self.get(key).map(|request| category_of(request)) else { return };
        let ended = &mut self.ended[category as usize];
        if ended.len() >= limits::TIMELINE_EVENTS_PER_CLASS_MAX {
            ended.pop_front();
            self.left_out += 1;
        }
        ended.extend(self.in_flight[key.slot].1.take());
        self.free_slots.push(key.slot);
    }

    /// Removes a request that is in flight without recording it.
    pub(super) fn discard(&mut self, key: RequestKey) {
        if self.get(key).is_some() {
            self.in_flight[key.slot].1 = None;
            self.free_slots.push(key.slot);
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Request> {
        self.ended.iter().flatten().chain(self.in_flight.iter().flat_map(|(_, request)| request))
    }
}

fn category_of(request: &Request) -> RequestCategory {
    match request.api {
        _ if request.error.is_error() || request.closed.is_some() => RequestCategory::Errors,
        _ if request.registry_error.is_some() => RequestCategory::Errors,
        _ if request.details.partitions.iter().any(|partition| partition.records > 0) => {
            RequestCategory::Records
        }
        ClientApi::Kafka(
            ApiKey::Fetch
            | ApiKey::ShareFetch
            | ApiKey::ListOffsets
            | ApiKey::Metadata
            | ApiKey::Heartbeat
            | ApiKey::ConsumerGroupHeartbeat
            | ApiKey::ShareGroupHeartbeat
            | ApiKey::StreamsGroupHeartbeat,
        ) => RequestCategory::Polls,
        _ => RequestCategory::Others,
    }
}

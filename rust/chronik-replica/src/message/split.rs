//! Splits oversized Raft appends, and merges consecutive ones.
//!
//! With `batch_append`, Raft merges everything that it reads for a follower into one append. Its size limit
//! applies to each read and not to the merged message, so a follower that lags far behind would get its whole
//! window in one message. The send queues between nodes reject such a message, and Raft would read and send
//! it again forever. Splitting restores the appends that Raft would have sent without merging.

use raft::eraftpb::{Entry, Message, MessageType};

use crate::limits;

/// The size that is counted for an entry in addition to its data. It also keeps an append of empty entries
/// within [`MESSAGE_ENTRIES_MAX`](limits::MESSAGE_ENTRIES_MAX).
const ENTRY_OVERHEAD_BYTES: u64 = 16;

/// Whether a message has several entries and exceeds [`APPEND_MESSAGE_BYTES_MAX`](limits::APPEND_MESSAGE_BYTES_MAX).
pub(crate) fn is_oversized(message: &Message) -> bool {
    let entries = message.get_entries();
    entries.len() > 1 && entries.iter().map(entry_size).sum::<u64>() > limits::APPEND_MESSAGE_BYTES_MAX
}

/// Splits an append into consecutive appends that are not oversized.
pub(crate) fn split_append(mut message: Message) -> Vec<Message> {
    let mut chunks = Vec::new();
    let mut chunk = Vec::new();
    let mut chunk_bytes = 0;
    for entry in message.take_entries() {
        if !chunk.is_empty() && chunk_bytes + entry_size(&entry) > limits::APPEND_MESSAGE_BYTES_MAX {
            chunks.push(next_chunk(&mut message, std::mem::take(&mut chunk)));
            chunk_bytes = 0;
        }
        chunk_bytes += entry_size(&entry);
        chunk.push(entry);
    }
    chunks.push(next_chunk(&mut message, chunk));
    chunks
}

/// Builds an append of `entries` from `template`, and advances the template's index and log term to the last
/// of these entries.
fn next_chunk(template: &mut Message, entries: Vec<Entry>) -> Message {
    let mut chunk = template.clone();
    if let Some(last) = entries.last() {
        (template.index, template.log_term) = (last.index, last.term);
    }
    chunk.set_entries(entries.into());
    chunk
}

/// Moves the entries of `next` into `first` if both are appends with the same sender, receiver and term, and
/// `next` starts where `first` ends. Returns whether it did. The result is an append that the leader could
/// have sent instead of `next`.
pub(super) fn try_merge_appends(first: &mut Message, next: &mut Message) -> bool {
    let is_append = |message: &Message| message.get_msg_type() == MessageType::MsgAppend;
    let follows = is_append(first)
        && is_append(next)
        && (first.from, first.to, first.term) == (next.from, next.to, next.term)
        && first.index + first.entries.len() as u64 == next.index;
    if follows {
        first.commit = first.commit.max(next.commit);
        next.take_entries().into_iter().for_each(|entry| first.entries.push(entry));
    }
    follows
}

fn entry_size(entry: &Entry) -> u64 {
    entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn append_message(sizes: &[usize]) -> Message {
        let mut message = Message { index: 7, log_term: 2, term: 5, commit: 9, ..Message::default() };
        let entry = |(position, size): (usize, &usize)| Entry {
            index: 8 + position as u64,
            term: 3 + position as u64 / 2,
            data: Bytes::from(vec![0; *size]),
            ..Entry::default()
        };
        message.set_entries(sizes.iter().enumerate().map(entry).collect::<Vec<_>>().into());
        message
    }

    #[test]
    fn small_append_or_single_large_entry_is_not_oversized() {
        for message in [append_message(&[]), append_message(&[10, 20]), append_message(&[3 << 20])] {
            assert!(!is_oversized(&message));
        }
    }

    #[test]
    fn split_appends_are_consecutive_and_contain_all_entries() {
        let original = append_message(&[600 << 10, 400 << 10, 300 << 10, 2 << 20, 0, 5]);
        let chunks = split_append(original.clone());
        assert!(is_oversized(&original) && !chunks.iter().any(is_oversized));
        let lengths: Vec<usize> = chunks.iter().map(|chunk| chunk.get_entries().len()).collect();
        assert_eq!(lengths, [2, 1, 1, 2]);
        let mut before = (original.index, original.log_term);
        for chunk in &chunks {
            assert_eq!((chunk.index, chunk.log_term), before);
            assert_eq!((chunk.term, chunk.commit), (original.term, original.commit));
            let last = chunk.get_entries().last().unwrap();
            before = (last.index, last.term);
        }
        let entries: Vec<Entry> = chunks.iter().flat_map(|chunk| chunk.get_entries().to_vec()).collect();
        assert_eq!(entries, original.get_entries());
    }

    #[test]
    fn only_appends_that_follow_each_other_are_merged() {
        let original =
            Message { msg_type: MessageType::MsgAppend, ..append_message(&[600 << 10, 600 << 10]) };
        let [first, next] = <[Message; 2]>::try_from(split_append(original.clone())).unwrap();
        let merged = |first: &Message, mut next: Message| {
            let mut first = first.clone();
            try_merge_appends(&mut first, &mut next).then_some(first)
        };
        let later = Message { commit: 10, ..next.clone() };
        assert_eq!(merged(&first, later), Some(Message { commit: 10, ..original }));
        assert_eq!(merged(&next, first.clone()), None);
        assert_eq!(merged(&first, first.clone()), None, "a duplicate");
        assert_eq!(merged(&first, Message { term: 6, ..next.clone() }), None);
        assert_eq!(merged(&first, Message { to: 2, ..next.clone() }), None);
        assert_eq!(merged(&first, Message { msg_type: MessageType::MsgHeartbeat, ..next }), None);
    }

    #[test]
    fn empty_entries_are_bounded_in_number() {
        let chunks = split_append(append_message(&vec![0; limits::MESSAGE_ENTRIES_MAX + 1]));
        assert!(chunks.iter().all(|chunk| chunk.get_entries().len() <= limits::MESSAGE_ENTRIES_MAX));
        assert_eq!(chunks.len(), 2);
    }
}

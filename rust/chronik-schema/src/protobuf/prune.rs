//! Reduces a linked file's imports to the types that its records can contain.
//!
//! A `DescriptorPool` cannot share files with another pool, and takes about 30 times the size of their text. Most of a
//! large import is unused, or declares only options.

use std::collections::{HashSet, VecDeque};

use prost::Message as _;
use prost_reflect::{DescriptorPool, FileDescriptor, Kind, MessageDescriptor};

use super::names::join;

/// What `prost-reflect` allocates for a field or an enum value, apart from names. A message counts as two.
const BYTES_PER_DECLARATION: usize = 1_200;

/// How often `prost-reflect` copies the names and options of a descriptor.
const COPIES_OF_TEXT: usize = 8;

/// Returns the file in a smaller pool. Services and the values of custom options are lost.
pub(super) fn prune(root: &FileDescriptor) -> FileDescriptor {
    let pool = root.parent_pool();
    if pool.files().len() == 1 {
        return root.clone();
    }
    let used = Used::by(root);
    let files = pool.files().map(|file| {
        let mut proto = file.file_descriptor_proto().clone();
        proto.service.clear();
        if file != *root {
            let is_used = |name: &str| used.names.contains(&join(file.package_name(), name));
            proto.message_type.retain(|message| is_used(message.name()));
            proto.enum_type.retain(|enumeration| is_used(enumeration.name()));
            proto.extension.retain(|extension| is_used(extension.name()));
        }
        proto.message_type.shrink_to_fit();
        proto.extension.shrink_to_fit();
        proto
    });
    let mut pruned = DescriptorPool::new();
    // The full pool is always correct, so it is the fallback if the library rejects what it has itself produced.
    let file =
        pruned.add_file_descriptor_protos(files).ok().and_then(|()| pruned.get_file_by_name(root.name()));
    file.unwrap_or_else(|| root.clone())
}

/// An estimate of the memory of a pool.
pub(super) fn memory_bytes(pool: &DescriptorPool) -> usize {
    let named = |count: usize, scope: &str| count * (BYTES_PER_DECLARATION + 2 * scope.len());
    let messages =
        pool.all_messages().map(|it| named(2 + it.fields().len() + it.oneofs().len(), it.full_name()));
    let enums = pool.all_enums().map(|it| named(1 + it.values().len(), it.full_name()));
    let services = pool.services().map(|it| named(1 + it.methods().len(), it.full_name()));
    let extensions = pool.all_extensions().map(|it| named(1, it.full_name()));
    let files = pool.file_descriptor_protos().map(|it| named(2, "") + COPIES_OF_TEXT * it.encoded_len());
    messages.chain(enums).chain(services).chain(extensions).chain(files).sum()
}

/// A search for the declarations in use. A top-level message is kept together with everything nested in it.
#[derive(Default)]
struct Used {
    names: HashSet<String>,
    unvisited: VecDeque<MessageDescriptor>,
}

impl Used {
    fn by(root: &FileDescriptor) -> Self {
        let mut used = Self::default();
        root.messages().for_each(|message| used.add_message(message));
        for extension in root.extensions() {
            used.add_message(extension.containing_message());
        }
        while let Some(message) = used.unvisited.pop_front() {
            message.child_messages().for_each(|child| used.add_message(child));
            message.fields().for_each(|field| used.add_kind(field.kind()));
            message.child_extensions().for_each(|child| used.add_message(child.containing_message()));
            message.parent_message().into_iter().for_each(|parent| used.add_message(parent));
            for extension in message.extensions() {
                used.names.insert(extension.full_name().to_owned());
                used.add_kind(extension.kind());
                extension.parent_message().into_iter().for_each(|parent| used.add_message(parent));
            }
        }
        used
    }

    fn add_message(&mut self, message: MessageDescriptor) {
        if self.names.insert(message.full_name().to_owned()) {
            self.unvisited.push_back(message);
        }
    }

    fn add_kind(&mut self, kind: Kind) {
        match kind {
            Kind::Message(message) => self.add_message(message),
            Kind::Enum(enumeration) => {
                self.names.insert(enumeration.full_name().to_owned());
                enumeration.parent_message().into_iter().for_each(|parent| self.add_message(parent));
            }
            _ => {}
        }
    }
}

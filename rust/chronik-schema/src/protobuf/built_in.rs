//! The imports for which clients name no reference. `NOTICE` at the root of the repository credits their authors.

use prost_reflect::DescriptorPool;
use prost_reflect::prost_types::FileDescriptorProto;

pub(super) const DESCRIPTOR: &str = "google/protobuf/descriptor.proto";

/// Declares the options `confluent.field_meta`, `confluent.message_meta` and so on.
pub(super) const CONFLUENT_META: &str = "confluent/meta.proto";

macro_rules! sources {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!("imports/", $name)))),*] };
}

/// Names and texts. A reference of the same name takes precedence, because it may be a newer version.
pub(super) const SOURCES: &[(&str, &str)] = sources! {
    "confluent/meta.proto"
    "confluent/type/decimal.proto"
    "confluent/type/variant.proto"
    "confluent/types/decimal.proto"
    "google/type/calendar_period.proto"
    "google/type/color.proto"
    "google/type/date.proto"
    "google/type/datetime.proto"
    "google/type/dayofweek.proto"
    "google/type/decimal.proto"
    "google/type/expr.proto"
    "google/type/fraction.proto"
    "google/type/interval.proto"
    "google/type/latlng.proto"
    "google/type/localized_text.proto"
    "google/type/money.proto"
    "google/type/month.proto"
    "google/type/phone_number.proto"
    "google/type/postal_address.proto"
    "google/type/quaternion.proto"
    "google/type/timeofday.proto"
};

pub(super) fn source(name: &str) -> Option<&'static str> {
    SOURCES.iter().find(|(candidate, _)| *candidate == name).map(|(_, text)| *text)
}

/// A file under `google/protobuf/`. No reference replaces it, because options and decoding depend on its content.
pub(super) fn well_known(name: &str) -> Option<FileDescriptorProto> {
    DescriptorPool::global().get_file_by_name(name).map(|file| file.file_descriptor_proto().clone())
}

/// The built-in `descriptor.proto`, if `file` is any release of it. Serializers register it as they do other imports.
pub(super) fn replacement(file: &FileDescriptorProto) -> Option<FileDescriptorProto> {
    let declares = |name| file.message_type.iter().any(|message| message.name() == name);
    let is_copy =
        file.package() == "google.protobuf" && declares("FileDescriptorProto") && declares("FileOptions");
    is_copy.then(|| well_known(DESCRIPTOR))?
}

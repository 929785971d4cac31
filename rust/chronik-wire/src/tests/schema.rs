//! Tests that the run-time schemas agree with the codecs: reading an encoded message by its schema consumes
//! exactly its bytes.

use proptest::prelude::*;

use super::{config_with_cases, encode_body, sample_sources};
use crate::codec::{Kind, Layout, Message, Reader};
use crate::for_each_message;
use crate::messages::*;
use crate::testing::sample::{Sample, SampleSource};

fn skip_value(kind: Kind, reader: &mut Reader, layout: Layout) {
    let length = match kind {
        Kind::Bool | Kind::Int8 => 1,
        Kind::Int16 | Kind::Uint16 => 2,
        Kind::Int32 | Kind::Uint32 => 4,
        Kind::Int64 | Kind::Float64 => 8,
        Kind::Uuid => 16,
        Kind::String => reader.read_string_length(layout.flexible).unwrap().unwrap_or(0),
        Kind::Bytes => reader.read_length(layout.flexible).unwrap().unwrap_or(0),
        Kind::Array(element) => {
            let count = reader.read_length(layout.flexible).unwrap().unwrap_or(0);
            return (0..count).for_each(|_| skip_value(*element, reader, layout));
        }
        Kind::Nullable(Kind::Struct(_)) if reader.read_i8().unwrap() < 0 => 0,
        Kind::Nullable(kind) => return skip_value(*kind, reader, layout),
        Kind::Struct(schema) => {
            let fields = schema.fields.iter().filter(|field| field.versions.contains(&layout.version));
            let (tagged, untagged): (Vec<_>, Vec<_>) = fields.partition(|field| field.tag.is_some());
            untagged.iter().for_each(|field| skip_value(field.kind, reader, layout));
            if layout.flexible {
                let known = |tag| tagged.iter().find(|field| field.tag == Some(tag)).unwrap();
                reader
                    .read_tagged_fields(&mut |tag, content| {
                        skip_value(known(tag).kind, content, layout);
                        Ok(true)
                    })
                    .unwrap();
            }
            return;
        }
    };
    reader.take(length).unwrap();
}

fn check<M: Message + Sample>(source: &SampleSource) {
    for version in M::VERSIONS {
        let layout = Layout::new(version, M::FLEXIBLE_FROM);
        let mut reader = Reader::new(encode_body(&M::sample(&mut source.clone(), layout), version));
        skip_value(M::KIND, &mut reader, layout);
        assert_eq!(reader.remaining(), 0, "{} version {version}", M::NAME);
    }
}

proptest! {
    #![proptest_config(config_with_cases(100))]

    #[test]
    fn every_encoded_message_matches_its_schema(source in sample_sources()) {
        for_each_message!(check(&source));
    }
}

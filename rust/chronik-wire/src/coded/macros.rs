//! Declares the encoding of a struct or an enum. Each field is listed once, so the encoder and the decoder cannot
//! diverge.

/// Implements `Coded` for a struct by encoding its fields in the given order. `field: Type as F` selects the
/// [`Format`](super::Format) `F` instead of the type's own encoding.
#[macro_export]
macro_rules! coded_struct {
    ($type:ident { $($field:ident: $field_type:ty $(as $format:ty)?),* $(,)? }) => {
        impl $crate::coded::Coded for $type {
            const BYTES_MIN: usize = 0 $(+ $crate::field_format!(BYTES_MIN, $field_type $(, $format)?))*;

            fn put(&self, out: &mut Vec<u8>) {
                $($crate::field_format!(put, $field_type $(, $format)?)(&self.$field, out);)*
            }

            fn get(from: &mut $crate::codec::Reader) -> Result<Self, $crate::codec::DecodeError> {
                Ok($type { $($field: $crate::field_format!(get, $field_type $(, $format)?)(from)?),* })
            }
        }
    };
}

/// Implements `Coded` for an enum: a byte for the kind, then the variant's fields in the given order. `field as F`
/// selects a [`Format`](super::Format). A variant can have several kinds, all but the last with a condition.
///
/// ```
/// use bytes::Bytes;
/// use chronik_wire::coded::formats::{Absent, Present, Rest, Varint};
/// use chronik_wire::coded::{coded_enum, encode_chunks};
///
/// enum Call {
///     Ping,
///     Cancel(u64),
///     Run { priority: Option<u8>, command: Bytes },
/// }
///
/// coded_enum!(Call, "call" {
///     0 => Ping,
///     1 => Cancel(id as Varint),
///     2 if priority.is_none() => Run { priority as Absent, command as Rest },
///     3 => Run { priority as Present, command as Rest },
/// });
///
/// let run = Call::Run { priority: Some(9), command: "go".into() };
/// assert_eq!(encode_chunks(&run), [&[3, 9][..], b"go"]);
/// ```
#[macro_export]
macro_rules! coded_enum {
    ($type:ident, $what:literal {$(
        $kind:literal $(if $condition:expr)? => $variant:ident
            $(($($item:ident $(as $item_format:ty)?),*))?
            $({ $($field:ident $(as $format:ty)?),* $(,)? })?
    ),* $(,)?}) => {
        impl $crate::coded::Coded for $type {
            const BYTES_MIN: usize = 1;

            fn put(&self, out: &mut Vec<u8>) {
                match self {$(
                    $type::$variant $(($($item),*))? $({ $($field),* })? $(if $condition)? => {
                        out.push($kind);
                        $($($crate::field_format!(put, _ $(, $item_format)?)($item, out);)*)?
                        $($($crate::field_format!(put, _ $(, $format)?)($field, out);)*)?
                    }
                )*}
            }

            fn put_payloads(&self, _chunks: &mut Vec<::bytes::Bytes>) {
                match self {$(
                    $type::$variant $(($($item),*))? $({ $($field),* })? $(if $condition)? => {
                        $($($crate::field_format!(put_payloads, _ $(, $item_format)?)($item, _chunks);)*)?
                        $($($crate::field_format!(put_payloads, _ $(, $format)?)($field, _chunks);)*)?
                    }
                )*}
            }

            fn get(from: &mut $crate::codec::Reader) -> Result<Self, $crate::codec::DecodeError> {
                from.set_context($what);
                match from.read_u8()? {
                    $($kind => {
                        from.set_context(concat!($what, " ", stringify!($variant)));
                        Ok($type::$variant
                            $(($($crate::field_format!(get, _ $(, $item_format)?)(from)?),*))?
                            $({ $($field: $crate::field_format!(get, _ $(, $format)?)(from)?),* })?)
                    })*
                    unknown => Err($crate::codec::DecodeError::unknown($what, unknown)),
                }
            }
        }
    };
}

/// Names an item of a field's `Format`, or of the field type's `Coded` implementation if no format is given.
#[doc(hidden)]
#[macro_export]
macro_rules! field_format {
    ($item:ident, $type:ty) => {
        <$type as $crate::coded::Coded>::$item
    };
    ($item:ident, $type:ty, $format:ty) => {
        <$format as $crate::coded::Format<$type>>::$item
    };
}

/// Implements `Coded` as a single byte for an enum that has `to_code` and `from_code` methods, such as a
/// Kafka protocol code. Decoding rejects unknown numbers.
#[macro_export]
macro_rules! coded_by_number {
    ($type:ident, $what:literal) => {
        impl $crate::coded::Coded for $type {
            const BYTES_MIN: usize = 1;

            fn put(&self, out: &mut Vec<u8>) {
                out.push(self.to_code() as u8);
            }

            fn get(from: &mut $crate::codec::Reader) -> Result<Self, $crate::codec::DecodeError> {
                let number = from.read_u8()?;
                $type::from_code(number as i8).ok_or($crate::codec::DecodeError::unknown($what, number))
            }
        }
    };
}

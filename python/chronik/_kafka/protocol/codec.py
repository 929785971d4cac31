"""A reader for the primitive types of the Kafka protocol, for callers that decode a response body themselves."""

import struct
from collections.abc import Callable

from ..._common.counts import format_count
from ...errors import DecodeError

_INT8 = struct.Struct(">b")
_INT16 = struct.Struct(">h")
_INT32 = struct.Struct(">i")
_INT64 = struct.Struct(">q")


class Reader:
    """Reads a response body sequentially. Raises DecodeError if a length exceeds the remaining bytes."""

    def __init__(self, body: bytes) -> None:
        self._body = body
        self._position = 0

    @property
    def remaining(self) -> int:
        return len(self._body) - self._position

    def take(self, length: int) -> bytes:
        if length < 0 or length > self.remaining:
            raise DecodeError(f"length {length} exceeds the remaining {format_count(self.remaining, 'byte')}")
        taken = self._body[self._position : self._position + length]
        self._position += length
        return taken

    def boolean(self) -> bool:
        return self.int8() != 0

    def int8(self) -> int:
        return int(_INT8.unpack(self.take(1))[0])

    def int16(self) -> int:
        return int(_INT16.unpack(self.take(2))[0])

    def int32(self) -> int:
        return int(_INT32.unpack(self.take(4))[0])

    def int64(self) -> int:
        return int(_INT64.unpack(self.take(8))[0])

    def string(self) -> str | None:
        length = self.int16()
        return None if length == -1 else self.take(length).decode()

    def name(self) -> str:
        """Reads a non-nullable string."""
        value = self.string()
        if value is None:
            raise DecodeError("a non-nullable string is null")
        return value

    def data(self) -> bytes | None:
        length = self.int32()
        return None if length == -1 else self.take(length)

    def array[T](self, read: Callable[[Reader], T]) -> list[T]:
        """Reads an array. A null array is returned as an empty list."""
        length = self.int32()
        if length > self.remaining:
            raise DecodeError(f"array length {length} exceeds the remaining {format_count(self.remaining, 'byte')}")
        return [read(self) for _ in range(max(length, 0))]

    def compact_string(self) -> str | None:
        """Reads a nullable compact string, as used in flexible versions."""
        length = self.unsigned_varint() - 1
        return None if length == -1 else self.take(length).decode()

    def compact_array[T](self, read: Callable[[Reader], T]) -> list[T]:
        """Reads a compact array, as used in flexible versions. A null array is returned as an empty list."""
        length = self.unsigned_varint() - 1
        if length > self.remaining:
            raise DecodeError(f"array length {length} exceeds the remaining {format_count(self.remaining, 'byte')}")
        return [read(self) for _ in range(max(length, 0))]

    def tags(self) -> None:
        """Skips the tagged fields that end every structure in flexible versions."""
        for _ in range(self.unsigned_varint()):
            self.unsigned_varint()
            self.take(self.unsigned_varint())

    def unsigned_varint(self) -> int:
        shift = value = 0
        while True:
            byte = self.take(1)[0]
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                return value
            shift += 7
            if shift > 63:
                raise DecodeError("varint longer than 10 bytes")

//! `Schema`, which encodes and decodes keys and values, and the schema id that frames them.

use chronik_schema::framing::{Frame, SchemaId};
use chronik_schema::{Dependency, Format, RecordError, Source, Value};
use pyo3::prelude::*;

use crate::error::BindingError;
use crate::gil::run_inline;
use crate::schema_values::Converter;

/// A parsed schema of any format.
#[pyclass(frozen, module = "chronik._chronik")]
pub(crate) struct Schema(chronik_schema::Schema);

#[pymethods]
impl Schema {
    /// `dependencies` are the names and texts of the transitive references, each after its own references.
    #[new]
    fn new(
        py: Python<'_>,
        format: &str,
        text: &str,
        dependencies: Vec<(String, String)>,
    ) -> PyResult<Schema> {
        let format = Format::from_name(format).ok_or_else(|| {
            BindingError::Request(format!("unknown schema type {format:?}; expected AVRO, PROTOBUF or JSON"))
        })?;
        let dependencies: Vec<_> =
            dependencies.iter().map(|(name, text)| Dependency { name, text }).collect();
        run_inline(py, || {
            chronik_schema::Schema::parse(format, text, &dependencies)
                .map(Schema)
                .map_err(|error| BindingError::Request(format!("invalid {format} schema: {error}")))
        })
    }

    /// Decodes a framed key or value. `header` is the record's schema id header, if it has one.
    fn decode<'py>(
        &self,
        py: Python<'py>,
        header: Option<&[u8]>,
        data: &[u8],
    ) -> PyResult<Bound<'py, PyAny>> {
        let value = run_inline(py, || self.decode_value(Source::Program, header, data))?;
        Converter::get(py)?.python_object(py, &value)
    }

    /// Like `decode`, but returns JSON text.
    fn decode_as_json(&self, py: Python<'_>, header: Option<&[u8]>, data: &[u8]) -> PyResult<String> {
        run_inline(py, || self.decode_value(Source::Json, header, data).map(|value| value.to_json()))
    }

    /// Returns the Protobuf message indexes and the payload. They are framed separately, so that a value can be
    /// checked before its schema is registered. `is_json` tells that the value was read from JSON.
    fn encode(
        &self,
        py: Python<'_>,
        value: &Bound<'_, PyAny>,
        message: Option<&str>,
        is_json: bool,
    ) -> PyResult<(Vec<i32>, Vec<u8>)> {
        let value = Converter::get(py)?.value(value, self.0.format() == Format::Avro)?;
        run_inline(py, || {
            let encoded =
                if is_json { self.0.encode(message, &value) } else { self.0.encode_exactly(message, &value) };
            encoded.map_err(|error| BindingError::Request(error.to_string()))
        })
    }

    /// Returns the prefix of a payload that `encode` has returned.
    fn prefix(&self, id: i32, indexes: Vec<i32>) -> Vec<u8> {
        SchemaId::Id(id).frame(self.0.format(), &indexes)
    }
}

impl Schema {
    fn decode_value(
        &self,
        destination: Source,
        header: Option<&[u8]>,
        data: &[u8],
    ) -> Result<Value, RecordError> {
        let (message, payload) = Frame::read(header, data)?.body(self.0.format())?;
        self.0.decode_for(destination, &message, payload)
    }
}

/// Returns whether a key or value names its schema by a guid, and that id or guid as text.
#[pyfunction]
pub(crate) fn read_schema_id(header: Option<&[u8]>, data: &[u8]) -> Result<(bool, String), BindingError> {
    let id = Frame::read(header, data)?.id;
    Ok((matches!(id, SchemaId::Guid(_)), id.to_string()))
}

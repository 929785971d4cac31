//! Creates `chronik.Record` objects.
//!
//! `Record` is a frozen dataclass, whose `__init__` takes longer than replicating the record. This module
//! sets the same fields without running Python code.

use pyo3::prelude::*;
use pyo3::types::{PyList, PyString, PyTuple};
use pyo3::{IntoPyObjectExt, ffi};

const FIELD_NAMES: [&str; 9] =
    ["offset", "key", "value", "timestamp_ms", "headers", "leader_epoch", "is_control", "topic", "partition"];

/// The fields of a `Record`, except its topic and partition.
pub(crate) struct Fields<'a, 'py> {
    pub(crate) offset: i64,
    pub(crate) key: &'a Bound<'py, PyAny>,
    pub(crate) value: &'a Bound<'py, PyAny>,
    pub(crate) timestamp_ms: &'a Bound<'py, PyAny>,
    pub(crate) headers: &'a Bound<'py, PyTuple>,
    pub(crate) leader_epoch: i32,
    pub(crate) is_control: bool,
}

/// Creates the records of one partition.
pub(crate) struct RecordFactory<'py> {
    /// `Record.__new__` and its arguments.
    new: (Bound<'py, PyAny>, Bound<'py, PyTuple>),
    names: [Bound<'py, PyString>; FIELD_NAMES.len()],
    topic: Bound<'py, PyAny>,
    partition: Bound<'py, PyAny>,
}

impl<'py> RecordFactory<'py> {
    pub(crate) fn new(topic: Bound<'py, PyAny>, partition: Bound<'py, PyAny>) -> PyResult<Self> {
        let py = topic.py();
        let class = py.import("chronik.record")?.getattr("Record")?;
        let new = (class.getattr("__new__")?, PyTuple::new(py, [class])?);
        let names = FIELD_NAMES.map(|name| PyString::intern(py, name));
        Ok(RecordFactory { new, names, topic, partition })
    }

    pub(crate) fn create(&self, fields: &Fields<'_, 'py>) -> PyResult<Bound<'py, PyAny>> {
        let py = self.topic.py();
        let (new, arguments) = &self.new;
        let record = new.call1(arguments)?;
        let values: [&Bound<'py, PyAny>; FIELD_NAMES.len()] = [
            &fields.offset.into_bound_py_any(py)?,
            fields.key,
            fields.value,
            fields.timestamp_ms,
            fields.headers,
            &fields.leader_epoch.into_bound_py_any(py)?,
            &fields.is_control.into_bound_py_any(py)?,
            &self.topic,
            &self.partition,
        ];
        for (name, value) in self.names.iter().zip(values) {
            set_field(&record, name, value)?;
        }
        Ok(record)
    }
}

/// Works like `object.__setattr__`, which is how a frozen dataclass initializes its fields.
#[expect(unsafe_code, reason = "PyO3 has no wrapper for `PyObject_GenericSetAttr`")]
fn set_field(
    record: &Bound<'_, PyAny>,
    name: &Bound<'_, PyString>,
    value: &Bound<'_, PyAny>,
) -> PyResult<()> {
    // SAFETY: `Bound` proves that the objects are alive and that this thread is attached. The function
    // steals no reference.
    let status = unsafe { ffi::PyObject_GenericSetAttr(record.as_ptr(), name.as_ptr(), value.as_ptr()) };
    if status == 0 { Ok(()) } else { Err(PyErr::fetch(record.py())) }
}

/// Returns the records of a batch from `encode_columns` that was appended at `base_offset`.
#[pyfunction]
pub(crate) fn records_from_columns<'py>(
    topic: Bound<'py, PyAny>,
    partition: Bound<'py, PyAny>,
    base_offset: i64,
    timestamp_ms: &Bound<'py, PyAny>,
    keys: &Bound<'py, PyList>,
    values: &Bound<'py, PyList>,
) -> PyResult<Vec<Bound<'py, PyAny>>> {
    let headers = &PyTuple::empty(topic.py());
    let factory = RecordFactory::new(topic, partition)?;
    let mut records = Vec::with_capacity(values.len());
    for (offset, (key, value)) in (base_offset..).zip(keys.iter().zip(values.iter())) {
        let fields = Fields {
            offset,
            key: &key,
            value: &value,
            timestamp_ms,
            headers,
            leader_epoch: -1,
            is_control: false,
        };
        records.push(factory.create(&fields)?);
    }
    Ok(records)
}

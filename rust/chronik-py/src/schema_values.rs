//! Converts between Python objects and the values of schemas. Logical types have the classes that fastavro uses.

use chronik_schema::limits::MAX_RECORD_DEPTH;
use chronik_schema::{RecordError, Value};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{
    PyBool, PyByteArray, PyBytes, PyDict, PyFloat, PyInt, PyList, PyMemoryView, PyString, PyTuple,
};

use crate::error::BindingError;

/// `date(1970, 1, 1).toordinal()`.
const EPOCH_ORDINAL: i64 = 719_163;

/// Why a Python object has no value.
enum Failure {
    Unsupported(RecordError),
    Python(PyErr),
}

impl From<PyErr> for Failure {
    fn from(error: PyErr) -> Failure {
        Failure::Python(error)
    }
}

impl Failure {
    fn unsupported(message: String) -> Failure {
        Failure::Unsupported(RecordError::new(message))
    }

    fn within(self, locate: impl FnOnce(RecordError) -> RecordError) -> Failure {
        match self {
            Failure::Unsupported(error) => Failure::Unsupported(locate(error)),
            python @ Failure::Python(_) => python,
        }
    }
}

/// The classes and constants that the conversions need.
pub(crate) struct Converter {
    date: Py<PyAny>,
    time: Py<PyAny>,
    datetime: Py<PyAny>,
    timedelta: Py<PyAny>,
    decimal: Py<PyAny>,
    uuid: Py<PyAny>,
    enumeration: Py<PyAny>,
    mapping: Py<PyAny>,
    named: Py<PyAny>,
    with_name: Py<PyAny>,
    utc_epoch: Py<PyAny>,
    local_epoch: Py<PyAny>,
}

impl Converter {
    pub(crate) fn get(py: Python<'_>) -> PyResult<&'static Converter> {
        static CONVERTER: PyOnceLock<Converter> = PyOnceLock::new();
        CONVERTER.get_or_try_init(py, || {
            let import = |module: &str, name: &str| py.import(module)?.getattr(name).map(Bound::unbind);
            let datetime = import("datetime", "datetime")?;
            let utc = import("datetime", "timezone")?.getattr(py, "utc")?;
            Ok(Converter {
                date: import("datetime", "date")?,
                time: import("datetime", "time")?,
                timedelta: import("datetime", "timedelta")?,
                decimal: import("decimal", "Decimal")?,
                uuid: import("uuid", "UUID")?,
                enumeration: import("enum", "Enum")?,
                mapping: import("collections.abc", "Mapping")?,
                named: import("chronik._common.named", "Named")?,
                with_name: import("chronik._common.named", "with_name")?,
                utc_epoch: datetime.call1(py, (1970, 1, 1, 0, 0, 0, 0, utc))?,
                local_epoch: datetime.call1(py, (1970, 1, 1))?,
                datetime,
            })
        })
    }

    /// Converts a decoded value. The decoders bound its depth.
    pub(crate) fn python_object<'py>(&self, py: Python<'py>, value: &Value) -> PyResult<Bound<'py, PyAny>> {
        let after =
            |epoch: &Py<PyAny>, micros: i64| epoch.bind(py).add(self.timedelta.call1(py, (0, 0, micros))?);
        match value {
            Value::Null => Ok(py.None().into_bound(py)),
            Value::Bool(value) => value.into_bound_py_any(py),
            Value::Int(value) => value.into_bound_py_any(py),
            Value::UInt(value) => value.into_bound_py_any(py),
            Value::BigInt(digits) => py.get_type::<PyInt>().call1((digits,)),
            Value::Float(value) => value.into_bound_py_any(py),
            Value::String(value) => value.into_bound_py_any(py),
            Value::Bytes(value) => Ok(PyBytes::new(py, value).into_any()),
            Value::List(items) => {
                let items = items.iter().map(|item| self.python_object(py, item));
                items.collect::<PyResult<Vec<_>>>()?.into_bound_py_any(py)
            }
            Value::Object(members) => {
                let dict = PyDict::new(py);
                for (name, member) in members {
                    dict.set_item(name, self.python_object(py, member)?)?;
                }
                Ok(dict.into_any())
            }
            Value::Map(entries) => {
                let dict = PyDict::new(py);
                for (key, value) in entries {
                    dict.set_item(self.python_object(py, key)?, self.python_object(py, value)?)?;
                }
                Ok(dict.into_any())
            }
            Value::Named(name, value) => {
                self.with_name.bind(py).call1((&**name, self.python_object(py, value)?))
            }
            Value::Member(_, value) => self.python_object(py, value),
            Value::Date(days) => {
                self.date.bind(py).call_method1("fromordinal", (i64::from(*days) + EPOCH_ORDINAL,))
            }
            Value::Time(micros) => after(&self.local_epoch, *micros)?.call_method0("time"),
            Value::Timestamp(micros) => after(&self.utc_epoch, *micros),
            Value::LocalTimestamp(micros) => after(&self.local_epoch, *micros),
            Value::Decimal(number) => self.decimal.bind(py).call1((number,)),
            Value::Uuid(bytes) => self.uuid.bind(py).call1((py.None(), PyBytes::new(py, bytes))),
        }
    }

    /// Converts an object to encode. An error names the field whose object is not supported. `has_names` tells
    /// whether the format selects types by name.
    pub(crate) fn value(&self, object: &Bound<'_, PyAny>, has_names: bool) -> Result<Value, BindingError> {
        self.nested_value(object, 0, has_names).map_err(|failure| match failure {
            Failure::Unsupported(error) => BindingError::RequestType(error.to_string()),
            Failure::Python(error) => BindingError::Python(error),
        })
    }

    fn nested_value(
        &self,
        object: &Bound<'_, PyAny>,
        depth: usize,
        has_names: bool,
    ) -> Result<Value, Failure> {
        let value = self.unnamed_value(object, depth, has_names)?;
        let may_be_named =
            has_names && matches!(value, Value::Object(_) | Value::String(_) | Value::Bytes(_));
        if may_be_named && object.get_type().is_subclass(self.named.bind(object.py()))? {
            return Ok(Value::Named(text(&object.getattr("type_name")?)?.into(), Box::new(value)));
        }
        Ok(value)
    }

    fn unnamed_value(
        &self,
        object: &Bound<'_, PyAny>,
        depth: usize,
        has_names: bool,
    ) -> Result<Value, Failure> {
        let py = object.py();
        if depth > MAX_RECORD_DEPTH {
            let message =
                format!("the value is nested more than {MAX_RECORD_DEPTH} levels deep, or contains itself");
            return Err(Failure::unsupported(message));
        }
        Ok(if object.is_none() {
            Value::Null
        } else if object.is_instance_of::<PyBool>() {
            Value::Bool(object.is_truthy()?)
        } else if object.is_instance_of::<PyInt>() {
            let integer = object.extract().map(Value::Int).or_else(|_| object.extract().map(Value::UInt));
            integer.or_else(|_| big_integer(object))?
        } else if object.is_instance_of::<PyFloat>() {
            Value::Float(object.extract()?)
        } else if object.is_instance_of::<PyString>() {
            Value::String(text(object)?)
        } else if object.is_instance_of::<PyBytes>()
            || object.is_instance_of::<PyByteArray>()
            || object.is_instance_of::<PyMemoryView>()
        {
            let bytes = py.get_type::<PyBytes>().call1((object,))?;
            Value::Bytes(bytes.cast::<PyBytes>().map_err(PyErr::from)?.as_bytes().to_vec())
        } else if object.is_instance_of::<PyList>() || object.is_instance_of::<PyTuple>() {
            let items = object.try_iter()?.enumerate().map(|(index, item)| {
                self.nested_value(&item?, depth + 1, has_names)
                    .map_err(|failure| failure.within(|error| error.in_item(index)))
            });
            Value::List(items.collect::<Result<_, Failure>>()?)
        } else if object.is_instance(self.mapping.bind(py))? {
            let members = object.try_iter()?.map(|key| self.member(object, &key?, depth + 1, has_names));
            let members: Vec<_> = members.collect::<Result<_, Failure>>()?;
            if members.iter().all(|(key, _)| key.as_str().is_some()) {
                Value::Object(members.into_iter().map(|(key, value)| (key.key_text(), value)).collect())
            } else {
                Value::Map(members)
            }
        } else if object.is_instance(self.enumeration.bind(py))? {
            let name = text(&object.getattr("name")?)?;
            match self.nested_value(&object.getattr("value")?, depth + 1, false) {
                Ok(value) => Value::Member(name.into(), Box::new(value)),
                Err(Failure::Unsupported(_)) => Value::String(name),
                Err(failure) => return Err(failure),
            }
        } else if let Some(value) = self.logical_value(object)? {
            value
        } else {
            return Err(Failure::unsupported(format!(
                "an object of type {} cannot be encoded; convert it to a dict, a list, a str, a number or bytes",
                object.get_type().name()?
            )));
        })
    }

    fn member(
        &self,
        mapping: &Bound<'_, PyAny>,
        key: &Bound<'_, PyAny>,
        depth: usize,
        has_names: bool,
    ) -> Result<(Value, Value), Failure> {
        // A Protobuf map may have integer or boolean keys.
        let name = match self.nested_value(key, depth, false)? {
            Value::Member(name, value) => Value::String(value.as_str().unwrap_or(&name).to_owned()),
            key @ (Value::String(_) | Value::Int(_) | Value::UInt(_) | Value::Bool(_)) => key,
            key => {
                return Err(Failure::unsupported(format!("{} cannot be a key; use a str", key.describe())));
            }
        };
        let value = self.nested_value(&mapping.get_item(key)?, depth, has_names);
        let value = value.map_err(|failure| failure.within(|error| error.in_field(&name.key_text())))?;
        Ok((name, value))
    }

    fn logical_value(&self, object: &Bound<'_, PyAny>) -> Result<Option<Value>, Failure> {
        let py = object.py();
        let micros_since = |epoch: &Py<PyAny>, time: &Bound<'_, PyAny>| -> PyResult<i64> {
            time.sub(epoch)?.floor_div(self.timedelta.call1(py, (0, 0, 1))?)?.extract()
        };
        // A datetime is also a date, so it is tested first.
        Ok(Some(if object.is_instance(self.datetime.bind(py))? {
            if object.call_method0("utcoffset")?.is_none() {
                Value::LocalTimestamp(micros_since(&self.local_epoch, object)?)
            } else {
                Value::Timestamp(micros_since(&self.utc_epoch, object)?)
            }
        } else if object.is_instance(self.date.bind(py))? {
            Value::Date(object.call_method0("toordinal")?.sub(EPOCH_ORDINAL)?.extract()?)
        } else if object.is_instance(self.time.bind(py))? {
            if !object.getattr("tzinfo")?.is_none() {
                return Err(Failure::unsupported(
                    "a time of day cannot keep its time zone; remove tzinfo".to_owned(),
                ));
            }
            let on_first_day =
                self.datetime.bind(py).call_method1("combine", (&self.local_epoch, object, py.None()))?;
            Value::Time(micros_since(&self.local_epoch, &on_first_day)?)
        } else if object.is_instance(self.decimal.bind(py))? {
            Value::Decimal(object.str()?.extract()?)
        } else if object.is_instance(self.uuid.bind(py))? {
            Value::Uuid(object.getattr("bytes")?.extract()?)
        } else {
            return Ok(None);
        }))
    }
}

fn big_integer(integer: &Bound<'_, PyAny>) -> Result<Value, Failure> {
    // The method of `int` itself, because a subclass such as `IntEnum` may print a name. Python limits the digits.
    let digits =
        integer.py().get_type::<PyInt>().call_method1("__repr__", (integer,)).and_then(|text| text.extract());
    digits.map(Value::BigInt).map_err(|_| Failure::unsupported("the integer has too many digits".to_owned()))
}

fn text(string: &Bound<'_, PyAny>) -> Result<String, Failure> {
    string.extract().map_err(|_| {
        Failure::unsupported("the str has a lone surrogate, which UTF-8 cannot encode".to_owned())
    })
}

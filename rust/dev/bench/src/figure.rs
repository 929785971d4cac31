//! The output of a measurement.

use std::fmt;

/// One measured number. It is printed as its name, its value and its unit, separated by tabs.
#[derive(Debug, Clone)]
pub struct Figure {
    name: &'static str,
    value: f64,
    unit: &'static str,
}

impl Figure {
    /// Creates a figure. `name` becomes the label of a table's row. Times must be in seconds, with the unit `s`.
    pub fn new(name: &'static str, value: f64, unit: &'static str) -> Figure {
        Figure { name, value, unit }
    }

    /// Creates a figure without a unit.
    pub fn ratio(name: &'static str, value: f64) -> Figure {
        Figure::new(name, value, "")
    }
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\t{}\t{}", self.name, self.value, self.unit)
    }
}

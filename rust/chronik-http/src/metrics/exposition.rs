//! Writes the Prometheus text exposition format, which requires all series of a metric to be adjacent.

use std::collections::BTreeMap;
use std::fmt::{Display, Write};

use chronik_broker::Histogram;

/// The name and the help text of a metric. The name of a counter ends with `_total`.
pub(super) type Metric = (&'static str, &'static str);

type Labels<'a> = &'a [(&'a str, &'a str)];

const OMITTED_SERIES: Metric = (
    "chronik_series_left_out",
    "Topics, partitions, groups or offsets omitted because of the limit on series.",
);

#[derive(Default)]
pub(super) struct Exposition {
    /// The `node_id` label of the series that are added next.
    pub(super) node: i32,
    /// The output lines, by metric name.
    metrics: BTreeMap<&'static str, String>,
}

impl Exposition {
    /// Adds a counter or gauge whose only label is `node_id`.
    pub(super) fn add(&mut self, metric: Metric, value: impl Display) {
        self.add_with_labels(metric, &[], &value);
    }

    pub(super) fn add_with_labels(&mut self, metric: Metric, labels: Labels<'_>, value: &dyn Display) {
        let kind = if metric.0.ends_with("_total") { "counter" } else { "gauge" };
        self.write_sample(metric, kind, "", labels, value);
    }

    /// Reports how many topics, partitions, groups or offsets were left out of the scrape to limit the number
    /// of series.
    pub(super) fn add_omitted_count(&mut self, category: &str, count: usize) {
        self.add_with_labels(OMITTED_SERIES, &[("of", category)], &count);
    }

    /// Adds a histogram of durations, converted to seconds.
    pub(super) fn add_histogram(&mut self, metric: Metric, labels: Labels<'_>, histogram: &Histogram) {
        let seconds = |us: u64| us as f64 / 1e6;
        let bounds =
            Histogram::BOUNDS_US.iter().map(|us| seconds(*us).to_string()).chain(["+Inf".to_owned()]);
        let mut count = 0;
        for (bound, bucket_count) in bounds.zip(histogram.bucket_counts()) {
            count += bucket_count;
            self.write_sample(metric, "histogram", "_bucket", &[labels, &[("le", &bound)]].concat(), &count);
        }
        self.write_sample(metric, "histogram", "_sum", labels, &seconds(histogram.sum_us()));
        self.write_sample(metric, "histogram", "_count", labels, &count);
    }

    fn write_sample(
        &mut self,
        (name, help): Metric,
        kind: &str,
        suffix: &str,
        labels: Labels<'_>,
        value: &dyn Display,
    ) {
        let lines = self
            .metrics
            .entry(name)
            .or_insert_with(|| format!("# HELP {name} {help}\n# TYPE {name} {kind}\n"));
        // Writing to a string cannot fail.
        let _ = write!(lines, "{name}{suffix}{{node_id=\"{}\"", self.node);
        for (label, text) in labels {
            lines.extend([",", label, "=\""]);
            for (index, character) in text.char_indices() {
                match character {
                    '\n' => lines.push_str("\\n"),
                    // The format has no escape for the other control characters, so the label's value gets the text
                    // `\u001b`. A name that contains such text is escaped too, so that the series remain distinct.
                    _ if character.is_control() || text[index..].starts_with("\\u00") => {
                        let _ = write!(lines, "\\\\u{:04x}", u32::from(character));
                    }
                    '\\' | '"' => lines.extend(['\\', character]),
                    _ => lines.push(character),
                }
            }
            lines.push('"');
        }
        let _ = writeln!(lines, "}} {value}");
    }

    pub(super) fn into_text(self) -> String {
        self.metrics.into_values().collect()
    }
}

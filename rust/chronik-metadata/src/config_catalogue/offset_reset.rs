//! Parses the values of `share.auto.offset.reset`.

/// Where a share group starts in a partition that it has not read before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AutoOffsetReset {
    /// At the start of the log.
    Earliest,
    /// At the end of the log.
    Latest,
    /// At the first record that is no older than `duration_ms`.
    ByDuration { duration_ms: i64 },
}

impl AutoOffsetReset {
    /// Parses `earliest`, `latest`, or `by_duration:` followed by a non-negative ISO 8601 duration
    /// (`PnDTnHnMn.nS`).
    pub fn from_name(text: &str) -> Option<AutoOffsetReset> {
        match text {
            "earliest" => Some(AutoOffsetReset::Earliest),
            "latest" => Some(AutoOffsetReset::Latest),
            other => {
                let duration_ms = parse_duration_ms(other.strip_prefix("by_duration:")?)?;
                (duration_ms >= 0).then_some(AutoOffsetReset::ByDuration { duration_ms })
            }
        }
    }
}

/// Parses an ISO 8601 duration into milliseconds. Days are the largest supported unit. Returns `None` if the
/// text is malformed or the value overflows.
fn parse_duration_ms(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    let (negated, text) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.trim_prefix('+')),
    };
    let text = text.strip_prefix('P')?;
    let (days, time) = match text.split_once('T') {
        Some((days, time)) if !time.is_empty() => (days, time),
        Some(_) => return None,
        None => (text, ""),
    };
    let mut total_ms: i64 = 0;
    let mut has_component = false;
    let mut rest = days;
    for (unit, unit_ms) in [('D', 86_400_000), ('H', 3_600_000), ('M', 60_000), ('S', 1_000)] {
        if unit == 'H' {
            // Only the days may precede the `T`.
            if !rest.is_empty() {
                return None;
            }
            rest = time;
        }
        let Some((number, after)) = rest.split_once(unit) else { continue };
        let amount_ms = if unit == 'S' {
            parse_seconds_as_ms(number)?
        } else {
            parse_integer(number)?.checked_mul(unit_ms)?
        };
        total_ms = total_ms.checked_add(amount_ms)?;
        has_component = true;
        rest = after;
    }
    if !has_component || !rest.is_empty() {
        return None;
    }
    if negated { total_ms.checked_neg() } else { Some(total_ms) }
}

/// Parses an integer with an optional sign.
fn parse_integer(text: &str) -> Option<i64> {
    text.parse().ok()
}

/// Parses seconds with up to nine decimal places into milliseconds, truncating the rest.
fn parse_seconds_as_ms(text: &str) -> Option<i64> {
    let (seconds, decimals) = match text.split_once(['.', ',']) {
        Some((seconds, decimals)) => (seconds, decimals),
        None => (text, ""),
    };
    if decimals.len() > 9 || !decimals.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let negative = seconds.starts_with('-');
    let whole_ms = parse_integer(seconds)?.checked_mul(1_000)?;
    let thousandths: String = decimals.chars().chain("000".chars()).take(3).collect();
    let part_ms = parse_integer(&thousandths)?;
    whole_ms.checked_add(if negative { -part_ms } else { part_ms })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parser_accepts_the_same_durations_as_java() {
        let by_duration = |duration_ms| Some(AutoOffsetReset::ByDuration { duration_ms });
        for (text, expected) in [
            ("earliest", Some(AutoOffsetReset::Earliest)),
            ("latest", Some(AutoOffsetReset::Latest)),
            ("by_duration:PT1H", by_duration(3_600_000)),
            ("by_duration:P1DT2H3M4.5S", by_duration(93_784_500)),
            ("by_duration:PT0S", by_duration(0)),
            ("by_duration:pt0.0015s", by_duration(1)),
            ("by_duration:PT-1M61S", by_duration(1_000)),
            ("by_duration:P2D", by_duration(172_800_000)),
            ("by_duration:-PT1S", None),
            ("by_duration:PT-1S", None),
            ("by_duration:P", None),
            ("by_duration:PT", None),
            ("by_duration:P1H", None),
            ("by_duration:PT1D", None),
            ("by_duration:PT1S1M", None),
            ("by_duration:P1Y", None),
            ("by_duration:PT1", None),
            ("by_duration:PT1.5H", None),
            ("by_duration:P99999999999999999D", None),
            ("by_duration:", None),
            ("by_duration", None),
            ("none", None),
            ("EARLIEST", None),
            ("", None),
        ] {
            assert_eq!(AutoOffsetReset::from_name(text), expected, "{text}");
        }
    }
}

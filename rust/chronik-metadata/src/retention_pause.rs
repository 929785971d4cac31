//! The time that a restored cluster's data has spent in a backup, which does not count toward retention. It is a
//! cluster-wide broker setting, so that the operator can see it and remove it.

use std::ops::Range;

use crate::image::MetaImage;

const KEY: &str = "chronik.retention.pause";

impl MetaImage {
    /// Returns the wall-clock times, in milliseconds, between which nothing has aged.
    pub fn retention_pause(&self) -> Option<Range<i64>> {
        let (from, to) = self.broker_overrides(None).get(KEY)?.split_once("..")?;
        Some(from.parse().ok()?..to.parse().ok()?).filter(|pause| !pause.is_empty())
    }

    /// Adds a pause to this copy of the image. It is extended by the length of an earlier pause, which it replaces.
    pub fn add_retention_pause(&mut self, pause: Range<i64>) {
        if pause.is_empty() {
            return;
        }
        let earlier_ms =
            self.retention_pause().map_or(0, |earlier| earlier.end.saturating_sub(earlier.start));
        let mut overrides = self.broker_overrides(None).clone();
        overrides
            .insert(KEY.to_owned(), format!("{}..{}", pause.start.saturating_sub(earlier_ms), pause.end));
        self.set_broker_overrides(None, overrides);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pauses_of_repeated_restores_add_up() {
        let mut image = MetaImage::default();
        image.add_retention_pause(100..100);
        assert_eq!(image.retention_pause(), None);
        image.add_retention_pause(100..130);
        image.add_retention_pause(500..510);
        assert_eq!(image.retention_pause(), Some(470..510));
    }
}

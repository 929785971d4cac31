//! Caches topic and broker configurations for the hot path, so that they are resolved and parsed once per
//! metadata image instead of once per batch.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::{BrokerSettings, MetaImage, Topic, TopicConfig};
use chronik_wire::types::TopicId;

use crate::state::config::BrokerConfig;

/// The resolved configurations for one image. The controller's limit on the number of topics bounds its size.
#[derive(Default)]
pub(crate) struct TopicConfigs {
    cached: RefCell<ConfigCache>,
}

#[derive(Default)]
struct ConfigCache {
    image: Option<Arc<MetaImage>>,
    configs: HashMap<TopicId, Arc<TopicConfig>>,
    broker: Option<Rc<BrokerSettings>>,
}

impl ConfigCache {
    /// Clears the cache if it was built from a different image.
    fn reset_if_image_changed(&mut self, image: &Arc<MetaImage>) {
        if !self.image.as_ref().is_some_and(|known| Arc::ptr_eq(known, image)) {
            *self = ConfigCache { image: Some(Arc::clone(image)), ..ConfigCache::default() };
        }
    }
}

impl TopicConfigs {
    /// Returns the effective configuration of `topic` in `image`.
    pub(crate) fn get(
        &self,
        image: &Arc<MetaImage>,
        topic: &Topic,
        config: &BrokerConfig,
    ) -> Arc<TopicConfig> {
        let mut cached = self.cached.borrow_mut();
        cached.reset_if_image_changed(image);
        let resolve = || Arc::new(image.effective_topic_config(topic, config.node, &config.broker_config));
        Arc::clone(cached.configs.entry(topic.id).or_insert_with(resolve))
    }

    /// Returns the effective configuration of this broker in `image`.
    pub(crate) fn broker_settings(
        &self,
        image: &Arc<MetaImage>,
        config: &BrokerConfig,
    ) -> Rc<BrokerSettings> {
        let mut cached = self.cached.borrow_mut();
        cached.reset_if_image_changed(image);
        let resolve = || Rc::new(image.broker_settings(config.node, &config.broker_config));
        Rc::clone(cached.broker.get_or_insert_with(resolve))
    }
}

//! Configuration as the hot path needs it: resolved and parsed once per change of the metadata, not per batch.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::{BrokerSettings, MetaImage, Topic, TopicConfig};
use chronik_wire::types::TopicId;

use crate::config::BrokerConfig;

/// The resolved configurations under one image. Bounded by the number of topics, which the controller bounds.
#[derive(Default)]
pub(crate) struct TopicConfigs {
    cached: RefCell<ConfigCache>,
}

#[derive(Default)]
struct ConfigCache {
    image: Option<Arc<MetaImage>>,
    configs: HashMap<TopicId, Rc<TopicConfig>>,
    broker: Option<Rc<BrokerSettings>>,
}

impl ConfigCache {
    /// Forgets what another image said.
    fn reset_if_image_changed(&mut self, image: &Arc<MetaImage>) {
        if !self.image.as_ref().is_some_and(|known| Arc::ptr_eq(known, image)) {
            *self = ConfigCache { image: Some(Arc::clone(image)), ..ConfigCache::default() };
        }
    }
}

impl TopicConfigs {
    /// The configuration of a topic in `image`.
    pub(crate) fn get(
        &self,
        image: &Arc<MetaImage>,
        topic: &Topic,
        config: &BrokerConfig,
    ) -> Rc<TopicConfig> {
        let mut cached = self.cached.borrow_mut();
        cached.reset_if_image_changed(image);
        let resolve = || Rc::new(image.effective_topic_config(topic, config.node, &config.broker_config));
        Rc::clone(cached.configs.entry(topic.id).or_insert_with(resolve))
    }

    /// The configuration of this broker in `image`.
    pub(crate) fn broker(&self, image: &Arc<MetaImage>, config: &BrokerConfig) -> Rc<BrokerSettings> {
        let mut cached = self.cached.borrow_mut();
        cached.reset_if_image_changed(image);
        let resolve = || Rc::new(image.broker_settings(config.node, &config.broker_config));
        Rc::clone(cached.broker.get_or_insert_with(resolve))
    }
}

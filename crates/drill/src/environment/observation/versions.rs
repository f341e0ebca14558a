//! Records which server versions really run. A scenario can override the selected one for all of its nodes.

use lifeboat_harness::{Cluster, Node};
use serde_json::Value;

use crate::environment::context::DrillContext;
use crate::history::{AccountFact, Event};

impl DrillContext<'_> {
    pub(crate) async fn record_versions(&self) {
        for node in self.clusters.all().flat_map(Cluster::nodes) {
            if let Some(version) = self.version_of(&node).await
                && self.versions.lock().insert(version.clone())
            {
                let fact = AccountFact::ServerVersion { version };
                self.recorder.history.record(Event::Account { fact });
            }
        }
    }

    async fn version_of(&self, node: &Node<'_>) -> Option<String> {
        if !self.setup.is_on_kubernetes() {
            return Some(node.binary().ok()?.version.to_string());
        }
        let varz: Value = node.monitor().ok()?.get("/varz").await.ok()?;
        varz["version"].as_str().map(str::to_owned)
    }
}

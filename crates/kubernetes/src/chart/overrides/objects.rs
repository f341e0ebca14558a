//! Overrides for the Kubernetes objects of the official chart.

use serde_json::Value;

use super::document::Override;
use super::official::{Official, removal, replacement};
use super::stand_ins::EXTRA_RESOURCES;
use crate::cause::Part;
use crate::chart::objects::{Template, label};
use crate::json::{descendants, is_set, items, name_of};

/// The value that has the `patch` of each template.
const TEMPLATES: [(&str, &str); 9] = [
    ("config-map.yaml", "/configMap"),
    ("headless-service.yaml", "/headlessService"),
    ("ingress.yaml", "/config/websocket/ingress"),
    ("nats-box/deployment.yaml", "/natsBox/deployment"),
    ("pod-disruption-budget.yaml", "/podDisruptionBudget"),
    ("pod-monitor.yaml", "/promExporter/podMonitor"),
    ("service-account.yaml", "/serviceAccount"),
    ("service.yaml", "/service"),
    ("stateful-set.yaml", "/statefulSet"),
];
/// The fields that go with a load balancer. Kubernetes rejects most of them for `ClusterIP`, and annotations can claim names.
const EXTERNAL_FIELDS: [&str; 8] = [
    "/annotations",
    "/allocateLoadBalancerNodePorts",
    "/externalTrafficPolicy",
    "/healthCheckNodePort",
    "/loadBalancerClass",
    "/loadBalancerIP",
    "/loadBalancerSourceRanges",
    "/nodePort",
];

impl Official<'_> {
    /// `place` describes the refused part.
    pub(super) fn override_object(
        &self,
        object: &Value,
        part: &Part,
        place: &str,
    ) -> Option<Override> {
        let template = Template::of(object);
        if let Part::Reference(reference) = part
            && (template.file != "extra-resources.yaml" || self.is_pull_secret(reference))
        {
            return self.override_reference(reference);
        } else if template.scope != self.scope {
            return None;
        } else if *part == Part::Namespace && is_set(self.value("/namespaceOverride")) {
            return self.replace("/namespaceOverride", "".into(), "the name of the namespace");
        } else if template.file == "extra-resources.yaml" {
            return self.override_extra_resource(object, part);
        }
        let (_, value) = TEMPLATES.iter().find(|(file, _)| *file == template.file)?;
        let patches = match part {
            Part::Kind | Part::Reference(_) => {
                return self.disable(value, &format!("the {}", label(object)));
            }
            Part::Namespace => vec![removal("/metadata/namespace")],
            Part::ServiceType => internal_service(object),
            Part::Field {
                pointer,
                replacement: None,
            } => vec![removal(pointer)],
            Part::Field {
                pointer,
                replacement: Some(harmless),
            } => vec![replacement(pointer, harmless)],
        };
        let (owner, field) = place.split_once(": ")?;
        self.append(
            &format!("{value}/patch"),
            &patches,
            &format!("{field} of the {owner}"),
        )
    }

    pub(super) fn override_extra_resource(&self, object: &Value, part: &Part) -> Option<Override> {
        let mut resources = items(self.value(EXTRA_RESOURCES)).to_vec();
        let index = self.find_extra_resource(&resources, object)?;
        let metadata = resources[index]
            .get_mut("metadata")
            .and_then(Value::as_object_mut);
        let untested = if *part == Part::Namespace
            && metadata
                .and_then(|fields| fields.remove("namespace"))
                .is_some()
        {
            String::from("the name of the namespace")
        } else if resources.remove(index)["kind"].is_string() {
            format!("the {}", label(object))
        } else {
            String::from("the objects of a template in extraResources")
        };
        self.replace(EXTRA_RESOURCES, resources.into(), &untested)
    }

    /// A name or a whole entry can be a template. Helm sorts objects by kind, and keeps the order within each kind.
    fn find_extra_resource(&self, resources: &[Value], object: &Value) -> Option<usize> {
        let kind = object["kind"].as_str()?;
        let mut rendered = self
            .inspection
            .objects
            .of_kind(kind)
            .filter(|other| Template::of(other).file == "extra-resources.yaml");
        let rank = rendered.position(|other| other == object)?;
        let mut of_kind = (0..resources.len()).filter(|index| resources[*index]["kind"] == kind);
        let named = of_kind
            .clone()
            .find(|index| name_of(&resources[*index]) == name_of(object));
        named.or_else(|| of_kind.nth(rank)).or_else(|| {
            resources
                .iter()
                .position(|resource| !resource["kind"].is_string())
        })
    }
}

fn internal_service(service: &Value) -> Vec<Value> {
    let mut patches = vec![replacement("/spec/type", &"ClusterIP".into())];
    for (pointer, _) in descendants(service).into_iter().rev() {
        if EXTERNAL_FIELDS.iter().any(|field| pointer.ends_with(field)) {
            patches.push(removal(&pointer));
        }
    }
    patches
}

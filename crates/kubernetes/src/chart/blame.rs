//! Finds the value that causes a refusal: the innermost one without which the chart does not have it.

use std::collections::VecDeque;

use serde_json::Value;

use super::bounds::Inspection;
use crate::error::{Refusal, Result};
use crate::json::{below, entries, items};

const MAX_RENDERINGS: usize = 100;

/// A value, by its JSON pointer and as people write it.
#[derive(Default)]
struct Path {
    pointer: String,
    text: String,
}

impl Path {
    fn children(&self, values: &Value) -> Vec<Self> {
        let own = values.pointer(&self.pointer).unwrap_or(&Value::Null);
        let dot = if self.text.is_empty() { "" } else { "." };
        let mut keys = Vec::from_iter(entries(own).map(|(key, _)| key));
        // Of two values of the same depth, the later one is named. A switch says less than what it switches on.
        keys.sort_by_key(|key| *key != "enabled");
        let keys = keys.into_iter().map(|key| Self {
            pointer: below(&self.pointer, key),
            text: format!("{}{dot}{key}", self.text),
        });
        keys.collect()
    }

    fn elements(&self, values: &Value) -> Vec<Self> {
        let own = values.pointer(&self.pointer).unwrap_or(&Value::Null);
        let elements = (0..items(own).len()).map(|index| Self {
            pointer: format!("{}/{index}", self.pointer),
            text: format!("{}[{index}]", self.text),
        });
        elements.collect()
    }

    fn remove_from(&self, values: &mut Value) -> Option<Value> {
        let (parent, key) = self.pointer.rsplit_once('/')?;
        let parent = values.pointer_mut(parent)?;
        match parent.as_array_mut() {
            Some(list) => Some(list.remove(key.parse().ok()?)),
            None => parent
                .as_object_mut()?
                .remove(&key.replace("~1", "/").replace("~0", "~")),
        }
    }
}

/// Sets the value of each refusal. `inspect` renders the chart with other values. Returns the JSON pointers of the values
/// that cause any refusal, outer ones first.
pub(super) async fn blame(
    refusals: &mut [Refusal],
    values: &Value,
    inspect: impl AsyncFn(&Value) -> Result<Inspection>,
) -> Vec<String> {
    let mut open = VecDeque::from(Path::default().children(values));
    let mut causes = Vec::new();
    for _ in 0..MAX_RENDERINGS {
        let Some(path) = open.pop_front() else { break };
        let mut reduced = values.clone();
        path.remove_from(&mut reduced);
        let Ok(remaining) = inspect(&reduced).await else {
            open.extend(path.children(values));
            continue;
        };
        let mut is_cause = false;
        for refusal in &mut *refusals {
            if !remaining.has(refusal) {
                (refusal.value, is_cause) = (Some(path.text.clone()), true);
            }
        }
        // An element without one of its fields is something else, so it is named as a whole.
        if is_cause && !path.text.ends_with(']') {
            open.extend(path.children(values));
            open.extend(path.elements(values));
            causes.push(path.pointer);
        }
    }
    causes
}

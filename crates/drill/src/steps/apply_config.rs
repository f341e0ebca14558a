//! Applies saved configurations.

use serde_json::Map;

use super::prelude::*;
use lifeboat_config::internal::{Action as PlanAction, Plan, apply, read};
use lifeboat_model::internal::finding::Kind;

/// Create the streams and consumers of saved configurations that do not exist
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ApplyConfig {
    /// Name of the saved configurations
    from: At<String>,
    /// Create only the consumers, at their saved positions
    #[serde(default)]
    positions: bool,
}

impl fmt::Display for ApplyConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.positions {
            return write!(
                f,
                "create the consumers of `{}` at their positions",
                self.from
            );
        }
        write!(f, "apply the configurations `{}`", self.from)
    }
}

impl Action for ApplyConfig {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.saved_configs(&self.from, self.positions)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let saved = read(&context.artifacts.backup(&self.from)).map_err(not_run)?;
        let connection = context.connection().await?;
        let plan = if self.positions {
            Plan::at_positions(&connection, &saved).await
        } else {
            Plan::make(&connection, &saved, false).await
        };
        let plan = plan.map_err(failed)?;
        if let Some(harm) = plan.findings.texts(Kind::Harm).first() {
            return Err(failed(harm));
        }
        for step in &plan.steps {
            if let (Some(name), Some(stream_sequence)) = (&step.consumer, step.after) {
                context.record(Event::ConsumerRecreated {
                    stream: step.stream.clone(),
                    consumer: name.clone(),
                    after: stream_sequence,
                });
            }
        }
        let streams = plan.steps.iter().filter(|step| step.consumer.is_none());
        let created = streams.filter(|step| step.action == PlanAction::Create);
        for step in created.clone() {
            (context.intent.lock()).begin_restore(&step.stream, &self.from, Map::new());
        }
        let applied = apply(&connection, &plan, &|_| {}).await.map_err(failed)?;
        if let Some(problem) = applied.findings.iter().next() {
            return Err(failed(problem));
        }
        for step in created {
            context.intent.lock().end_restore(&step.stream, false);
        }
        context.note(format!(
            "{} streams and consumers created, {} updated, {} unchanged",
            applied.created, applied.updated, applied.unchanged
        ));
        Ok(())
    }
}

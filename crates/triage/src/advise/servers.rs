//! The steps that repair servers, and name what that loses.

use std::cmp::Reverse;

use super::draft::Draft;
use super::steps;
use crate::audit::Obstacle;
use crate::diagnosis::list;
use crate::result::{Action, Step};
use lifeboat_engine::internal::losses::AbsenceKind;
use lifeboat_engine::internal::survey::{Placement, is_same_node};
use lifeboat_model::internal::config::Storage;

impl Draft<'_> {
    pub(super) fn make_room(&mut self, node: &str) {
        let text = match self.situation.obstacle_on(node) {
            Some(obstacle) => self.describe_remedy(obstacle),
            None => format!(
                "{node} has turned JetStream off, as servers do when their disk is full or fails. Read its log, and enlarge or repair the disk. If the disk is damaged, copy it first."
            ),
        };
        self.steps.push(Step::new(Action::MakeRoom, text).on(node));
    }

    pub(super) fn raise_account_limits(&mut self) {
        for obstacle in self
            .situation
            .obstacles
            .iter()
            .filter(|obstacle| obstacle.node().is_none())
        {
            self.steps
                .push(Step::new(Action::MakeRoom, self.describe_remedy(obstacle)));
        }
    }

    fn describe_remedy(&self, obstacle: &Obstacle) -> String {
        format!(
            "Make room: {}; {}.",
            obstacle.describe(&self.situation.observed.last),
            obstacle.remedy()
        )
    }

    pub(crate) fn stop(&mut self, node: &str) {
        let mut step = steps::stop(node);
        let mut streams = self.situation.observed.last.streams.values();
        step.destructive = streams.any(|seen| {
            seen.store() == Storage::Memory && seen.holders().any(|holder| holder == node)
        });
        self.steps.push(step);
    }

    pub(crate) fn restart(&mut self, node: &str) {
        let mut step = steps::restart(node);
        let volatile = self
            .situation
            .observed
            .last
            .streams
            .iter()
            .filter(|(_, seen)| seen.store() == Storage::Memory && seen.holders().eq([node]));
        step.streams = volatile.map(|(key, _)| self.situation.label(key)).collect();
        if !step.streams.is_empty() {
            step.destructive = true;
            step.add_sentence(&format!(
                "This empties {}, which only its memory has.",
                list(&step.streams)
            ));
        }
        let consumers = list(&self.find_volatile_consumers(node));
        if !consumers.is_empty() {
            step.destructive = true;
            step.add_sentence(&format!(
                "These consumers lose their positions: {consumers}."
            ));
        }
        self.steps.push(step);
    }

    fn find_volatile_consumers(&self, node: &str) -> Vec<String> {
        let mut names = Vec::new();
        for (key, seen) in &self.situation.observed.last.streams {
            let volatile = seen.single_consumers().filter(|consumer| {
                let is_in_memory = seen.store() == Storage::Memory
                    || consumer
                        .config
                        .get("mem_storage")
                        .is_some_and(|value| value == true);
                is_in_memory && consumer.leader().is_none_or(|leader| leader == node)
            });
            names.extend(
                volatile.map(|consumer| format!("{}/{}", self.situation.label(key), consumer.name)),
            );
        }
        names
    }

    pub(crate) fn remove(&mut self, node: &str) {
        let step = steps::remove(self.commands, node);
        self.push_with_losses(step);
    }

    pub(crate) fn replace(&mut self, node: &str) {
        // After a restart, the servers know only the id, and the user has given the name.
        let mut declared = self.commands.options.lost.iter();
        let name = declared
            .find(|name| is_same_node(name, node))
            .map_or(node, String::as_str);
        self.next.has_replaced_servers = true;
        self.push_with_losses(steps::replace(name));
    }

    /// The first step of its kind names what was only on the lost servers.
    fn push_with_losses(&mut self, mut step: Step) {
        if self
            .steps
            .last()
            .is_none_or(|last| last.action != step.action)
        {
            let losses = list(&self.find_unreplicated());
            let separator = if losses.is_empty() { "" } else { ": " };
            step.add_sentence(&format!("A stream or consumer without another replica starts again, empty{separator}{losses}."
            ));
        }
        self.steps.push(step);
    }

    fn find_unreplicated(&self) -> Vec<String> {
        let situation = self.situation;
        let unseen = self
            .diagnoses
            .keys()
            .filter(|key| !situation.observed.last.streams.contains_key(key));
        let mut names: Vec<_> = unseen.map(|key| situation.label(key)).collect();
        for (key, absences) in &situation.absences {
            let gone = absences
                .iter()
                .filter(|absence| absence.kind == AbsenceKind::ConsumerGone);
            let consumers = gone.filter_map(|absence| absence.consumer.as_ref());
            names.extend(consumers.map(|name| format!("consumer {}/{name}", situation.label(key))));
        }
        names
    }

    /// The most demanding placement comes first, because its servers can suit others too.
    pub(super) fn add_servers(&mut self) {
        let mut needs: Vec<_> = self
            .diagnoses
            .values()
            .filter_map(|diagnosis| diagnosis.new_nodes.as_ref())
            .collect();
        needs.sort_by_key(|(placement, _)| {
            Reverse((placement.tags.len(), placement.cluster.is_some()))
        });
        let mut added = Vec::<&Placement>::new();
        for (placement, number) in needs {
            let suitable = added
                .iter()
                .filter(|server| server.implies(placement))
                .count();
            added.extend(std::iter::repeat_n(
                placement,
                number.saturating_sub(suitable),
            ));
        }
        let any_server = self.situation.call().servers.values().next();
        let unique_tag = any_server.map_or("", |server| server.setting("unique_tag"));
        self.steps.extend(
            added
                .into_iter()
                .map(|placement| steps::add(placement, unique_tag)),
        );
    }
}

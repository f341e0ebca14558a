//! Replaces the release in a build without the feature `kubernetes`. It has no values, so none of this runs.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::future::{Ready, ready};
use std::io;
use std::path::Path;
use std::time::Duration;

use lifeboat_harness::Cluster;

use super::operation::Operation;
use super::step_error::Outcome;

pub(crate) struct Release(std::convert::Infallible);

impl Release {
    fn never<T>(&self) -> T {
        match self.0 {}
    }

    pub(crate) fn change(
        &self,
        _: &Cluster,
        _: Operation,
        _: &[usize],
        _: Duration,
    ) -> Ready<Outcome<Option<String>>> {
        ready(self.never())
    }

    pub(crate) fn wait_ready(&self, _: &Cluster, _: Duration) -> Ready<Outcome> {
        ready(self.never())
    }

    pub(crate) fn find_outdated_pod(&self) -> Ready<Outcome<Option<String>>> {
        ready(self.never())
    }

    pub(crate) fn find_harm(&self, _: &[String]) -> Ready<Outcome<Option<String>>> {
        ready(self.never())
    }

    pub(crate) fn serving(&self) -> BTreeSet<(String, String)> {
        self.never()
    }

    pub(crate) fn stores(&self) -> Ready<Option<BTreeSet<String>>> {
        ready(self.never())
    }

    pub(crate) fn pods(&self) -> BTreeMap<usize, String> {
        self.never()
    }

    pub(crate) fn prepare_command(
        &self,
        _: &mut BTreeMap<OsString, OsString>,
        _: &Path,
    ) -> io::Result<()> {
        self.never()
    }

    pub(crate) fn absent_servers(&self) -> Vec<String> {
        self.never()
    }

    pub(crate) fn jetstream_error(&self) -> Ready<Option<String>> {
        ready(self.never())
    }

    pub(crate) fn has_readable_volumes(&self) -> bool {
        self.never()
    }

    pub(crate) fn exits(&self) -> (Vec<(String, String)>, Vec<String>) {
        self.never()
    }

    pub(crate) fn stop(&self) -> Ready<Result<(), String>> {
        ready(self.never())
    }

    pub(crate) fn copy_store(&self, _: usize, _: &Path, _: &Path) -> Ready<Result<bool, String>> {
        ready(self.never())
    }
}

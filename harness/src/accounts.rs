//! Clusters with several accounts.

use crate::builder::ClusterBuilder;

impl ClusterBuilder {
    /// Lets the [account](ClusterBuilder::accounts) `importer` mirror and source the streams of `exporter`, with
    /// `"external": {"api": api_prefix, "deliver": deliver_prefix}` in their configuration.
    ///
    /// With an empty `deliver_prefix`, servers deliver to mirrors on `$JS.M` and to sources on `$JS.S`. Pass one of
    /// these to import only that half. Accounts that import from each other need different prefixes for their
    /// deliveries, because servers do not start with a cycle of imports.
    #[must_use]
    pub fn import_streams(
        mut self,
        importer: impl Into<String>,
        exporter: impl Into<String>,
        api_prefix: impl Into<String>,
        deliver_prefix: impl Into<String>,
    ) -> Self {
        let (api, deliver) = (api_prefix.into(), deliver_prefix.into());
        (self.imports).add_streams(&importer.into(), &exporter.into(), &api, &deliver);
        self
    }
}

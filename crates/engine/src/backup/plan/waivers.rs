//! What the restore of a missing stream leaves out, because its user lacks a permission.

/// The denied requests. The `nats` CLI restores a stream without any of them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Waivers {
    /// The stream is sent with its final configuration, and without a restore marker.
    pub(crate) update: bool,
    /// Each of these has a denied subject.
    pub(crate) snapshot: Option<String>,
    pub(crate) step_down: Option<String>,
    pub(crate) consumer_info: Option<String>,
    pub(crate) declaration: Option<String>,
}

impl Waivers {
    pub(crate) fn describe_replicas(&self) -> Option<String> {
        let subject = self.declaration.as_ref()?;
        Some(format!(
            "its replicas keep different creation times, because the user may not publish to {subject}, so a source can copy all \
             messages again after an election; restart its servers one at a time before a source reads this stream"
        ))
    }

    /// Says what the comparison leaves out.
    pub(crate) fn describe(&self) -> Option<String> {
        let omissions = [
            (&self.snapshot, "its messages are only counted"),
            (&self.step_down, "its followers are not compared"),
            (&self.consumer_info, "its consumers are not checked"),
        ];
        let omissions = omissions.into_iter().filter_map(|(subject, omission)| {
            let subject = subject.as_ref()?;
            Some(format!(
                "{omission}, because the user may not publish to {subject}"
            ))
        });
        omissions.reduce(|all, omission| format!("{all}; {omission}"))
    }
}

//! Hides the tools with which a runbook would reach the user's own servers, such as `docker compose down -v`.

use std::io;
use std::path::Path;

use super::wrappers::{HIDDEN_CALLS, write_program};
use crate::model::quote_path;
use lifeboat_spec::internal::HostTools;

/// They also stop a tool that a script calls by its full path.
const HOST_VARIABLES: [(&str, &str); 4] = [
    ("DOCKER_HOST", "unix:///dev/null"),
    ("DOCKER_CONTEXT", ""),
    ("CONTAINER_HOST", "unix:///dev/null"),
    ("SYSTEMD_OFFLINE", "1"),
];
/// Without a kubeconfig, the tools use the cluster of their pod.
const KUBERNETES_VARIABLES: [(&str, &str); 2] =
    [("KUBECONFIG", "/dev/null"), ("KUBERNETES_SERVICE_HOST", "")];

/// Writes a program in place of each tool, and returns the variables for the command.
pub(super) fn hide(
    tools: HostTools,
    home: &Path,
    is_on_kubernetes: bool,
) -> io::Result<Vec<(&'static str, &'static str)>> {
    let (label, code) = match tools {
        HostTools::Run => return Ok(Vec::new()),
        HostTools::Skip => ("note", 0),
        HostTools::Refuse | _ => ("error", 1),
    };
    let calls = quote_path(&home.join(HIDDEN_CALLS));
    for name in HostTools::names(is_on_kubernetes) {
        let message =
            format!("{label}: the drill did not run {name}, which would reach your own servers");
        write_program(
            home,
            name,
            &format!("echo {name} >>{calls}\necho '{message}' >&2\nexit {code}\n"),
        )?;
    }
    let of_kubernetes = KUBERNETES_VARIABLES
        .into_iter()
        .filter(|_| !is_on_kubernetes);
    Ok(HOST_VARIABLES.into_iter().chain(of_kubernetes).collect())
}

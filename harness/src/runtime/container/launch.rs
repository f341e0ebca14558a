//! Starts the server of a node in a container, and waits until it listens.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use testcontainers::bollard::models::PortMap;
use testcontainers::core::{AccessMode, IntoContainerPort as _, Mount};
use testcontainers::runners::AsyncRunner as _;
use testcontainers::{ContainerRequest, GenericImage, ImageExt as _};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use super::archive::ArchiveBuilder;
use super::client::shares_loopback;
use super::engine::failed;
use super::node::{ContainerState, NodeContainer, STORE};
use super::volume::{MOUNT_POINT, Volume, remove_container, upload};
use crate::config::{ClusterSettings, NodeSettings, Placement, Ports, render};
use crate::error::{Error, Result};
use crate::runtime::host::{Addresses, LISTEN_TIMEOUT};
use crate::server_log::tail;
use crate::wait::{Probe, until};

/// The ports of every server. They can be fixed, because every container has its own IP address.
const CLIENT_PORT: u16 = 4222;
pub(super) const CLUSTER_PORT: u16 = 6222;
const GATEWAY_PORT: u16 = 7222;
const LEAF_PORT: u16 = 7422;
const MONITOR_PORT: u16 = 8222;
/// The path of the configuration in a container.
const CONFIG_PATH: &str = "/lifeboat/server.conf";
/// How long one connection attempt may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the configuration of a server in a container.
pub(super) fn render_config(cluster: &ClusterSettings, node: &NodeSettings) -> String {
    let placement = Placement {
        listen: "0.0.0.0",
        store: Path::new(STORE),
        ports: Ports::Fixed {
            client: CLIENT_PORT,
            cluster: CLUSTER_PORT,
            gateway: GATEWAY_PORT,
            leaf: LEAF_PORT,
            monitor: MONITOR_PORT,
        },
    };
    render(cluster, node, placement)
}

impl NodeContainer {
    /// Starts the server and waits until it listens. Creates a new container if it is missing or
    /// outdated.
    ///
    /// `launch` is the number of this start, see [`NodeContainer::next_launch`].
    pub(super) async fn launch(
        &self,
        config: String,
        node: &str,
        launch: u64,
    ) -> Result<Addresses> {
        let _launching = self.launching.lock().await;
        if !self.is_latest(launch) {
            return Err(self.failed("starting")(
                "this start was cancelled, and the node was started again",
            ));
        }
        let mut state = self.state.lock().await;
        state.config = config;
        if state.outdated {
            self.discard_container(&mut state).await?;
        }
        if state.volume.is_none() {
            state.volume = Some(self.create_volume(&mut state).await?);
        }
        let started = match &state.container {
            Some(container) => {
                // A cancelled start may have left a running server.
                self.kill_and_wait().await?;
                self.upload_config(&state.config).await?;
                container.start().await
            }
            None => match self.container_request(&state).start().await {
                Ok(container) => {
                    state.container = Some(container);
                    Ok(())
                }
                Err(error) => {
                    // The container may exist nevertheless, and would block its name.
                    remove_container(self.docker(), &self.name).await?;
                    Err(error)
                }
            },
        };
        drop(state);
        let addresses = match started {
            Ok(()) => self.wait_listening(node).await,
            Err(error) => Err(self.failed("starting")(error)),
        };
        if addresses.is_err() {
            // The node counts as stopped, so its server must not run. An error means that it has exited already.
            let _killed = self.send_signal("SIGKILL").await;
        }
        addresses
    }

    /// Replaces the configuration of a running server, and asks it to read the new one.
    pub(super) async fn reload(&self, config: String) -> Result<()> {
        let mut state = self.state.lock().await;
        self.upload_config(&config).await?;
        state.config = config;
        drop(state);
        self.send_signal("SIGHUP").await
    }

    /// Returns the settings for a new container.
    fn container_request(&self, state: &ContainerState) -> ContainerRequest<GenericImage> {
        let (name, tag) = self
            .context
            .image
            .split_once(':')
            .unwrap_or((&self.context.image, "latest"));
        let mode = if state.read_only {
            AccessMode::ReadOnly
        } else {
            AccessMode::ReadWrite
        };
        let volume = state.volume.as_ref().map(Volume::name);
        let mount = Mount::volume_mount(volume.unwrap_or_default(), MOUNT_POINT);
        let memory = state.memory;
        let mut request = ContainerRequest::from(GenericImage::new(name, tag));
        if self.context.network.gateway().is_none() {
            // The engine chooses free ports. Podman 4.3 ignores a request to publish all ports.
            request = request
                .with_mapped_port(0, CLIENT_PORT.tcp())
                .with_mapped_port(0, MONITOR_PORT.tcp());
        }
        request
            .with_container_name(&self.name)
            .with_hostname(self.key.to_string())
            .with_network(self.context.network.name())
            .with_labels(self.context.labels.clone())
            .with_mount(mount.with_access_mode(mode))
            .with_copy_to(CONFIG_PATH, state.config.clone().into_bytes())
            .with_cmd(["--config", CONFIG_PATH])
            .with_host_config_modifier(move |host| {
                // By default, testcontainers publishes all ports that the image exposes.
                host.publish_all_ports = Some(false);
                if shares_loopback() {
                    host.port_bindings.iter_mut().for_each(bind_to_loopback);
                }
                host.memory = memory;
                host.memory_swap = memory;
            })
    }

    /// Replaces the configuration in a container.
    async fn upload_config(&self, config: &str) -> Result<()> {
        let mut archive = ArchiveBuilder::new();
        let path = CONFIG_PATH.trim_start_matches('/');
        archive.file(path, 0o600, config.as_bytes());
        let uploaded = upload(self.docker(), &self.name, "/", archive.finish()).await;
        uploaded.map_err(self.failed("writing the configuration of"))
    }

    /// Waits until the server accepts clients.
    async fn wait_listening(&self, node: &str) -> Result<Addresses> {
        let addresses = until(LISTEN_TIMEOUT, || async {
            match self.exit_status().await {
                Ok(None) => {}
                Ok(Some(status)) => return Probe::Ready(Err(status)),
                Err(error) => return Probe::Pending(error.to_string()),
            }
            let addresses = match self.addresses().await {
                Ok(addresses) => addresses,
                Err(error) => return Probe::Pending(error.to_string()),
            };
            match probe_server(addresses).await {
                Ok(()) => Probe::Ready(Ok(addresses)),
                Err(seen) => Probe::Pending(seen),
            }
        });
        match addresses.await {
            Ok(Ok(addresses)) => Ok(addresses),
            Ok(Err(status)) => Err(Error::Exited {
                node: node.to_owned(),
                status,
                log_tail: tail(&self.log().await.unwrap_or_default()),
            }),
            Err(timed_out) => Err(Error::timed_out(
                format!("node `{node}` to listen"),
                timed_out,
            )),
        }
    }

    /// Returns the current addresses of the server. They change at every start.
    async fn addresses(&self) -> Result<Addresses> {
        if self.context.network.gateway().is_none() {
            return self.published_addresses().await;
        }
        let container = self.inspect().await.map_err(self.failed("inspecting"))?;
        let settings = container.network_settings;
        let networks = settings.and_then(|settings| settings.networks);
        let endpoint =
            networks.and_then(|mut networks| networks.remove(self.context.network.name()));
        let ip = endpoint.and_then(|endpoint| endpoint.ip_address);
        let ip = ip
            .unwrap_or_default()
            .parse()
            .map_err(|_| self.failed("reading the IP address of")("it has none"))?;
        Ok(Addresses {
            client: SocketAddr::new(ip, CLIENT_PORT),
            cluster: Some(SocketAddr::new(ip, CLUSTER_PORT)),
            monitor: SocketAddr::new(ip, MONITOR_PORT),
        })
    }

    /// Returns the published ports of the server on the machine of the engine.
    async fn published_addresses(&self) -> Result<Addresses> {
        let what = || format!("reading the published ports of {}", self.name);
        let state = self.state.lock().await;
        let Some(container) = &state.container else {
            return Err(failed(what())("the container was removed"));
        };
        let host = container.get_host().await.map_err(failed(what()))?;
        let inspected = self.inspect().await.map_err(failed(what()))?;
        let ports = inspected
            .network_settings
            .and_then(|settings| settings.ports)
            .unwrap_or_default();
        let address_of = async |port: u16| {
            let published = published_port(&ports, port)
                .ok_or_else(|| failed(what())(format!("port {port} is not published")))?;
            if shares_loopback() {
                // `localhost` can resolve to ::1.
                return Ok(SocketAddr::from((Ipv4Addr::LOCALHOST, published)));
            }
            let address = format!("{host}:{published}");
            let mut resolved = tokio::net::lookup_host(address)
                .await
                .map_err(failed(what()))?;
            resolved
                .next()
                .ok_or_else(|| failed(what())("the host of the engine has no address"))
        };
        Ok(Addresses {
            client: address_of(CLIENT_PORT).await?,
            cluster: None,
            monitor: address_of(MONITOR_PORT).await?,
        })
    }
}

/// The engine publishes ports on all interfaces by default, and the monitoring port has no login.
fn bind_to_loopback(ports: &mut PortMap) {
    for binding in ports.values_mut().flatten().flatten() {
        binding.host_ip = Some(Ipv4Addr::LOCALHOST.to_string());
    }
}

/// Returns the host's IPv4 port for a port of a container. testcontainers would skip Podman's bindings, which have no address.
fn published_port(ports: &PortMap, port: u16) -> Option<u16> {
    let mut bindings = ports.get(&format!("{port}/tcp"))?.iter().flatten();
    let binding =
        bindings.find(|binding| binding.host_ip.as_ref().is_none_or(|ip| !ip.contains(':')))?;
    binding.host_port.as_ref()?.parse().ok()
}

/// Connects as a client, and checks that the server sends its `INFO` message.
async fn probe_server(addresses: Addresses) -> std::result::Result<(), String> {
    let reading = async {
        let mut client = TcpStream::connect(addresses.client).await?;
        let mut start = [0; 4];
        client.read_exact(&mut start).await?;
        Ok::<_, std::io::Error>(start)
    };
    match tokio::time::timeout(CONNECT_TIMEOUT, reading).await {
        Ok(Ok(start)) if &start == b"INFO" => Ok(()),
        Ok(Ok(other)) => Err(format!("expected an INFO message; got {other:?}")),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(String::from("the server does not respond")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn published_ports_of_docker_and_podman_are_read() {
        let ports = serde_json::json!({
            "4222/tcp": [{ "HostIp": "::", "HostPort": "40001" }, { "HostIp": "0.0.0.0", "HostPort": "40002" }],
            "8222/tcp": [{ "HostIp": "", "HostPort": "40003" }],
            "6222/tcp": null,
        });
        let ports = serde_json::from_value(ports).unwrap();
        assert_eq!(published_port(&ports, CLIENT_PORT), Some(40002));
        assert_eq!(published_port(&ports, MONITOR_PORT), Some(40003));
        assert_eq!(published_port(&ports, CLUSTER_PORT), None);
    }
}

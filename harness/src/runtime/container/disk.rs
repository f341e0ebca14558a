//! Faults of the disk of a container.

use std::sync::Arc;

use super::node::NodeContainer;
use super::volume::Volume;
use crate::error::Result;
use crate::runtime::block_disk::{BlockDisk, ServerProcess};

impl NodeContainer {
    pub(super) async fn fill_disk(&self) -> Result<()> {
        let state = self.state.lock().await;
        match (&state.volume, self.context.disks.bytes) {
            (Some(volume), Some(bytes)) => volume.fill(&self.context, bytes).await,
            _ => Err(self.failed("filling up the disk of")("the disk was wiped")),
        }
    }

    pub(super) async fn free_disk(&self) -> Result<()> {
        let state = self.state.lock().await;
        match &state.volume {
            Some(volume) => volume.free(&self.context).await,
            None => Ok(()),
        }
    }

    pub(super) async fn set_read_only(&self, read_only: bool) -> Result<()> {
        let mut state = self.state.lock().await;
        state.outdated |= state.read_only != read_only;
        state.read_only = read_only;
        Ok(())
    }

    pub(super) async fn block_disk(&self) -> Option<Arc<BlockDisk>> {
        if !self.context.disks.can_fail {
            return None;
        }
        self.state.lock().await.volume.as_ref()?.block_disk()
    }

    pub(super) async fn server_process(&self) -> Result<ServerProcess> {
        let container = self.inspect().await.map_err(self.failed("inspecting"))?;
        let pid = container.state.and_then(|state| state.pid);
        let pid = pid.and_then(|pid| u32::try_from(pid).ok());
        let missing = || self.failed("finding the server of")("it does not run");
        Ok(ServerProcess {
            pid: pid.filter(|pid| *pid > 0).ok_or_else(missing)?,
            has_own_group: true,
        })
    }

    /// Mounts the disk of a stopped node again if it has failed.
    pub(super) async fn remount_failed_disk(&self) -> Result<()> {
        let Some(disk) = self.block_disk().await.filter(|disk| disk.has_failed()) else {
            return Ok(());
        };
        let mut state = self.state.lock().await;
        self.discard_container(&mut state).await?;
        // Other mount namespaces can have copies of the engine's mount. They end when its directory is removed.
        if let Some(volume) = &state.volume {
            let name = volume.name().to_owned();
            volume.remove(&self.context).await?;
            Arc::clone(&disk).mount_again().await?;
            state.volume = Some(Volume::create_on(&self.context, &name, Some(disk)).await?);
        }
        Ok(())
    }
}

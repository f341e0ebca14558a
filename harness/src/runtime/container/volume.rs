//! The volume of a node, which is its disk.
//!
//! A volume with a size is a file system in memory (tmpfs). Its content is lost when no running container uses it.
//! A second container, the holder, therefore keeps it mounted while the node is stopped. A volume that can fail
//! is the device of a [`BlockDisk`].

use std::collections::HashMap;
use std::io::{Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use testcontainers::bollard::errors::Error as BollardError;
use testcontainers::bollard::models::{
    ContainerCreateBody, HostConfig, Mount, MountType, VolumeCreateRequest,
};
use testcontainers::bollard::query_parameters::{
    CreateContainerOptionsBuilder, DownloadFromContainerOptionsBuilder,
    RemoveContainerOptionsBuilder, RemoveVolumeOptionsBuilder, StartContainerOptions,
    UploadToContainerOptionsBuilder,
};
use testcontainers::bollard::{Docker, body_full, body_stream};

use super::archive::{self, ArchiveBuilder, file_header};
use super::context::ClusterContext;
use super::engine::{failed, is_not_found};
use crate::error::{Error, Result, io_error};
use crate::runtime::block_disk::BlockDisk;

/// Where the volume is mounted in a container.
pub(super) const MOUNT_POINT: &str = "/data";
/// The name of the file that fills up a disk. It is next to the store.
const BALLAST: &str = "ballast";
/// How many bytes of it are sent at once.
const BALLAST_CHUNK: usize = 1 << 20;
/// The block size of tar archives. Files are padded to full blocks, and two empty blocks end the archive.
const TAR_BLOCK: u64 = 512;

/// A volume for one node.
#[derive(Debug)]
pub(super) struct Volume {
    name: String,
    /// The container that keeps a volume with a size mounted.
    holder: Option<String>,
    disk: Option<Arc<BlockDisk>>,
}

impl Volume {
    pub(super) async fn create(context: &ClusterContext, name: &str) -> Result<Self> {
        let disk = match context.disks.can_fail {
            true => Some(BlockDisk::create(&context.directory, context.disks.bytes).await?),
            false => None,
        };
        Self::create_on(context, name, disk).await
    }

    /// Creates a volume, with the content of the disk if there is one.
    pub(super) async fn create_on(
        context: &ClusterContext,
        name: &str,
        disk: Option<Arc<BlockDisk>>,
    ) -> Result<Self> {
        let mount = match (&disk, context.disks.bytes) {
            (Some(disk), _) => {
                Some(["ext4", &disk.path().to_string_lossy(), "rw"].map(str::to_owned))
            }
            (None, Some(bytes)) => {
                Some(["tmpfs", "tmpfs", &format!("size={bytes}")].map(str::to_owned))
            }
            (None, None) => None,
        };
        let keys = ["type", "device", "o"].map(str::to_owned);
        let request = VolumeCreateRequest {
            name: Some(name.to_owned()),
            driver_opts: mount.map(|values| keys.into_iter().zip(values).collect()),
            labels: Some(context.labels.iter().cloned().collect()),
            ..VolumeCreateRequest::default()
        };
        let created = context.engine.docker().create_volume(request).await;
        created.map_err(failed(format!("creating the volume {name}")))?;
        let mut volume = Self {
            name: name.to_owned(),
            holder: None,
            disk,
        };
        if context.disks.bytes.is_some() {
            let holder = volume.create_container(context).await?;
            let docker = context.engine.docker();
            let started = docker.start_container(&holder, None::<StartContainerOptions>);
            started
                .await
                .map_err(failed(format!("starting {holder}")))?;
            volume.holder = Some(holder);
        }
        Ok(volume)
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn block_disk(&self) -> Option<Arc<BlockDisk>> {
        self.disk.clone()
    }

    /// Creates a container with the volume. If it is started, it runs an idle server without a network.
    async fn create_container(&self, context: &ClusterContext) -> Result<String> {
        let name = format!("{}-holder", self.name);
        let mount = Mount {
            target: Some(MOUNT_POINT.to_owned()),
            source: Some(self.name.clone()),
            typ: Some(MountType::VOLUME),
            ..Mount::default()
        };
        let config = ContainerCreateBody {
            image: Some(context.image.clone()),
            cmd: Some(["--addr", "127.0.0.1"].map(str::to_owned).to_vec()),
            labels: Some(context.labels.iter().cloned().collect::<HashMap<_, _>>()),
            host_config: Some(HostConfig {
                network_mode: Some(String::from("none")),
                mounts: Some(vec![mount]),
                ..HostConfig::default()
            }),
            ..ContainerCreateBody::default()
        };
        let options = CreateContainerOptionsBuilder::new().name(&name).build();
        let created = context
            .engine
            .docker()
            .create_container(Some(options), config)
            .await;
        created.map_err(failed(format!("creating {name}")))?;
        Ok(name)
    }

    /// Copies an archive of a store to this volume, without the directory `excluded`.
    pub(super) async fn copy_store_without(
        &self,
        context: &ClusterContext,
        mut store: std::fs::File,
        excluded: &Path,
    ) -> Result<()> {
        let what = || format!("writing to the volume {}", self.name);
        // Paths in the archive start with the store directory.
        let excluded: PathBuf = Path::new("store").join(excluded);
        let packing = lifeboat_wait::spawn_blocking(move || {
            store.rewind()?;
            archive::copy_without(store, &excluded)
        });
        let packed = packing.await.map_err(failed(what()))?;
        let packed = packed.map_err(failed(what()))?;
        self.unpack(context, packed, what()).await
    }

    /// Copies the content of a local directory to the directory `path` of the store.
    pub(super) async fn add_directory(
        &self,
        context: &ClusterContext,
        from: &Path,
        path: &Path,
    ) -> Result<()> {
        let what = || format!("writing to the volume {}", self.name);
        let (from, path) = (from.to_owned(), Path::new("store").join(path));
        let packing = lifeboat_wait::spawn_blocking(move || archive::pack_directory(&from, &path));
        let packed = packing.await.map_err(failed(what()))?;
        let packed = packed.map_err(io_error(what()))?;
        self.unpack(context, packed, what()).await
    }

    async fn unpack(&self, context: &ClusterContext, packed: Vec<u8>, what: String) -> Result<()> {
        let access = self.open(context).await?;
        let docker = context.engine.docker();
        let uploaded = upload(docker, access.container(), MOUNT_POINT, packed).await;
        access.close(context).await?;
        uploaded.map_err(failed(what))
    }

    /// Downloads a directory of the volume as an archive. `path` is its path in a container. Returns `None` if the
    /// directory does not exist.
    pub(super) async fn download(
        &self,
        context: &ClusterContext,
        path: &str,
    ) -> Result<Option<std::fs::File>> {
        let access = self.open(context).await?;
        let downloaded = download(context.engine.docker(), access.container(), path).await;
        access.close(context).await?;
        downloaded
    }

    /// Returns a container through which files can be transferred. Creates one if there is no holder.
    async fn open(&self, context: &ClusterContext) -> Result<VolumeAccess> {
        Ok(match &self.holder {
            Some(holder) => VolumeAccess::Holder(holder.clone()),
            None => VolumeAccess::Temporary(self.create_container(context).await?),
        })
    }

    /// Fills up the volume with a file of the size of the disk. The write fails when no space is left.
    pub(super) async fn fill(&self, context: &ClusterContext, bytes: u64) -> Result<()> {
        let what = || format!("filling up the volume {}", self.name);
        let Some(holder) = &self.holder else {
            return Err(failed(what())("the volume has no size"));
        };
        let zeros = Bytes::from(vec![0; BALLAST_CHUNK]);
        let padded = bytes.next_multiple_of(TAR_BLOCK) + 2 * TAR_BLOCK;
        let chunks = (0..padded.div_ceil(BALLAST_CHUNK as u64)).map(move |index| {
            let remaining = padded - index * BALLAST_CHUNK as u64;
            zeros.slice(
                ..usize::try_from(remaining)
                    .unwrap_or(usize::MAX)
                    .min(BALLAST_CHUNK),
            )
        });
        let header = Bytes::from(file_header(BALLAST, bytes));
        let body = futures_util::stream::iter(std::iter::once(header).chain(chunks));
        let options = UploadToContainerOptionsBuilder::new()
            .path(MOUNT_POINT)
            .build();
        let docker = context.engine.docker();
        let uploading = docker.upload_to_container(holder, Some(options), body_stream(body));
        match uploading.await {
            Err(error) if error.to_string().contains("no space left") => Ok(()),
            Err(error) => Err(failed(what())(error)),
            Ok(()) => Err(failed(what())("the volume is larger than expected")),
        }
    }

    /// Replaces the file of [`Volume::fill`] with an empty one.
    pub(super) async fn free(&self, context: &ClusterContext) -> Result<()> {
        let Some(holder) = &self.holder else {
            return Ok(());
        };
        let mut archive = ArchiveBuilder::new();
        archive.file(BALLAST, 0o600, &[]);
        let docker = context.engine.docker();
        let freed = upload(docker, holder, MOUNT_POINT, archive.finish()).await;
        freed.map_err(failed(format!("freeing space on the volume {}", self.name)))
    }

    pub(super) async fn remove(&self, context: &ClusterContext) -> Result<()> {
        let docker = context.engine.docker();
        if let Some(holder) = &self.holder {
            remove_container(docker, holder).await?;
        }
        let options = RemoveVolumeOptionsBuilder::new().force(true).build();
        let removed = docker.remove_volume(&self.name, Some(options)).await;
        removed.map_err(failed(format!("removing the volume {}", self.name)))
    }
}

/// The name of a container through which files are transferred to and from a volume.
enum VolumeAccess {
    /// The holder, which stays.
    Holder(String),
    /// A container that is removed after the transfer.
    Temporary(String),
}

impl VolumeAccess {
    fn container(&self) -> &str {
        let (Self::Holder(name) | Self::Temporary(name)) = self;
        name
    }

    async fn close(self, context: &ClusterContext) -> Result<()> {
        match self {
            Self::Holder(_) => Ok(()),
            Self::Temporary(name) => remove_container(context.engine.docker(), &name).await,
        }
    }
}

/// Removes a container and its anonymous volumes, if it exists.
pub(super) async fn remove_container(docker: &Docker, name: &str) -> Result<()> {
    let options = RemoveContainerOptionsBuilder::new().force(true).v(true);
    match docker.remove_container(name, Some(options.build())).await {
        Err(error) if is_not_found(&error) => Ok(()),
        removed => removed.map_err(failed(format!("removing {name}"))),
    }
}

/// Unpacks an archive in a directory of a container.
pub(super) async fn upload(
    docker: &Docker,
    container: &str,
    directory: &str,
    archive: Vec<u8>,
) -> Result<(), BollardError> {
    let options = UploadToContainerOptionsBuilder::new()
        .path(directory)
        .build();
    let body = body_full(Bytes::from(archive));
    docker
        .upload_to_container(container, Some(options), body)
        .await
}

/// Downloads a directory of a container as an archive, into an unnamed temporary file. Returns `None` if the
/// directory does not exist.
pub(super) async fn download(
    docker: &Docker,
    container: &str,
    path: &str,
) -> Result<Option<std::fs::File>, Error> {
    let options = DownloadFromContainerOptionsBuilder::new()
        .path(path)
        .build();
    let mut chunks = docker.download_from_container(container, Some(options));
    let mut file = tempfile::tempfile().map_err(io_error("creating a temporary file"))?;
    loop {
        match chunks.try_next().await {
            Ok(Some(chunk)) => file
                .write_all(&chunk)
                .map_err(io_error("writing a temporary file"))?,
            Ok(None) => return Ok(Some(file)),
            Err(error) if is_not_found(&error) => return Ok(None),
            Err(error) => return Err(failed(format!("reading {path} of {container}"))(error)),
        }
    }
}

/// Unpacks an archive of [`download`] in a local directory.
pub(super) async fn unpack(mut archive: std::fs::File, to: &Path) -> Result<()> {
    let what = format!("unpacking to {}", to.display());
    let to = to.to_owned();
    let unpacking = lifeboat_wait::spawn_blocking(move || {
        archive.rewind()?;
        archive::unpack(archive, &to)
    });
    let unpacked = unpacking.await.map_err(failed(what.clone()))?;
    unpacked.map_err(io_error(what))
}

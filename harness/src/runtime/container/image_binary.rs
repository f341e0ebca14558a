//! Copies the server out of an image. Containers can't mix versions, but processes can.

use std::collections::HashMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Seek as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use testcontainers::bollard::Docker;
use testcontainers::bollard::models::ContainerCreateBody;
use testcontainers::bollard::query_parameters::{
    CreateContainerOptions, RemoveContainerOptionsBuilder,
};

use super::engine::{Engine, failed};
use super::image::find_or_pull;
use super::ownership::Owner;
use super::volume::download;
use super::watchdog::register;
use crate::error::{BinaryError, Result, io_error};

const DIRECTORIES: [&str; 5] = [
    "/",
    "/usr/local/bin/",
    "/usr/bin/",
    "/bin/",
    "/opt/bitnami/nats/bin/",
];

/// Writes the `nats-server` of an image to a new file. Pulls the image if the engine does not have it.
pub async fn copy_server_of_image(reference: &str, to: &Path) -> Result<()> {
    let engine = Engine::connect().await?;
    let docker = engine.docker().clone();
    let (reference, to) = (reference.to_owned(), to.to_owned());
    let owner = Owner::current();

    let copying = async move {
        let what = format!("reading the image {reference}");
        let config = ContainerCreateBody {
            image: Some(find_or_pull(&docker, &reference).await?),
            // The container never starts, but the engine needs a command.
            cmd: Some(vec![String::from("--version")]),
            labels: Some(HashMap::from([owner.label()])),
            ..ContainerCreateBody::default()
        };
        let registration = register(&owner)?;
        let created = docker
            .create_container(None::<CreateContainerOptions>, config)
            .await;
        let container = created.map_err(failed(what.clone()))?.id;

        let is_copied = copy_server(&docker, &container, &to).await;
        let options = RemoveContainerOptionsBuilder::new().v(true).build();
        docker
            .remove_container(&container, Some(options))
            .await
            .map_err(failed(what))?;
        registration.remove();

        let missing = BinaryError::Unusable {
            path: reference.into(),
            reason: format!(
                "the image has no nats-server in {}; copy the binary out, and pass its path",
                DIRECTORIES.join(", ")
            ),
        };
        is_copied?.then_some(()).ok_or(missing.into())
    };
    engine.run(copying).await
}

async fn copy_server(docker: &Docker, container: &str, to: &Path) -> Result<bool> {
    for directory in DIRECTORIES {
        if let Some(archive) =
            download(docker, container, &format!("{directory}nats-server")).await?
            && unpack_program(archive, to).map_err(io_error(format!("writing {}", to.display())))?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns `false` for a link or a directory.
fn unpack_program(mut archive: File, to: &Path) -> io::Result<bool> {
    archive.rewind()?;
    let mut archive = tar::Archive::new(archive);
    let first = archive.entries()?.next().transpose()?;
    let Some(mut program) = first.filter(|entry| entry.header().entry_type().is_file()) else {
        return Ok(false);
    };
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o700)
        .open(to)?;
    io::copy(&mut program, &mut file).map(|_| true)
}

//! The container image of the nodes: an existing one, or one that is built from a server binary.

use std::collections::HashMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use serde_json::json;
use testcontainers::bollard::errors::Error as BollardError;
use testcontainers::bollard::models::ContainerCreateBody;
use testcontainers::bollard::query_parameters::{
    CreateContainerOptions, CreateImageOptionsBuilder, ImportImageOptions, InspectImageOptions,
    LogsOptionsBuilder, RemoveContainerOptionsBuilder, RemoveImageOptions, StartContainerOptions,
    TagImageOptionsBuilder, WaitContainerOptions,
};
use testcontainers::bollard::{Docker, body_full};

use super::archive::ArchiveBuilder;
use super::engine::{Engine, failed, is_not_found};
use super::ownership::Owner;
use super::volume::upload;
use super::watchdog::register;
use crate::binary::{ServerBinary, ServerSource, parse_version, sha256};
use crate::error::{BinaryError, Result};

/// The repository of the images that are built here.
const REPOSITORY: &str = "lifeboat/nats-server";
/// The label with the digest of the binary in an image.
const DIGEST_LABEL: &str = "lifeboat.sha256";
/// How long an image may take to print its version, or to check a configuration.
const VERSION_TIMEOUT: Duration = Duration::from_secs(20);
/// The path of the binary in the images that are built here.
const BINARY: &str = "nats-server";

/// Returns the ID of the image for a server. If the server is a local binary, builds the image unless it exists.
pub(super) async fn image_of(engine: &Engine, server: &ServerBinary) -> Result<String> {
    if server.source == ServerSource::Image {
        return Ok(format!("sha256:{}", server.sha256));
    }
    let (docker, server) = (engine.docker().clone(), server.clone());
    engine
        .run(async move { find_or_build(&docker, &server).await })
        .await
}

/// Returns the image of a binary, and builds it if necessary. Only one process builds it at a time.
async fn find_or_build(docker: &Docker, server: &ServerBinary) -> Result<String> {
    let tag = format!("{}-{}", server.version, &server.sha256[..12]);
    let name = format!("{REPOSITORY}:{tag}");
    if let Some(id) = find(docker, &name, &server.sha256).await? {
        return Ok(id);
    }
    let binary = server.path.clone();
    let locking = lifeboat_wait::spawn_blocking(move || lock_file(&binary));
    let _lock = locking
        .await
        .map_err(failed("locking the server binary"))?
        .map_err(failed("locking the server binary"))?;
    if let Some(id) = find(docker, &name, &server.sha256).await? {
        return Ok(id);
    }
    // Podman finds a loaded image only by a name with a host, but a tagged one also by a short name.
    let loaded = format!("localhost/lifeboat-loading:{tag}");
    build(docker, server, &loaded).await?;
    rename(docker, &loaded, &tag)
        .await
        .map_err(failed(format!("naming the image {name}")))?;
    let image = find(docker, &name, &server.sha256).await?;
    image.ok_or_else(|| {
        failed(format!("building the image {name}"))("the engine cannot find the new image")
    })
}

/// Gives an image a tag in [`REPOSITORY`] instead of its name.
async fn rename(docker: &Docker, name: &str, tag: &str) -> Result<(), BollardError> {
    let options = TagImageOptionsBuilder::new()
        .repo(REPOSITORY)
        .tag(tag)
        .build();
    docker.tag_image(name, Some(options)).await?;
    docker
        .remove_image(name, None::<RemoveImageOptions>, None)
        .await
        .map(drop)
}

/// Returns the ID of the image with this name, if it contains the binary with this digest.
async fn find(docker: &Docker, name: &str, sha256: &str) -> Result<Option<String>> {
    match docker
        .inspect_image(name, None::<InspectImageOptions>)
        .await
    {
        Ok(image) => {
            let labels = image.config.and_then(|config| config.labels);
            let digest = labels.and_then(|labels| labels.get(DIGEST_LABEL).cloned());
            Ok(image.id.filter(|_| digest.as_deref() == Some(sha256)))
        }
        Err(error) if is_not_found(&error) => Ok(None),
        Err(error) => Err(failed(format!("inspecting the image {name}"))(error)),
    }
}

/// Builds an image that contains only the binary.
///
/// The engine loads a finished image. A build would leave a cache, and Podman reads the options of an import differently.
async fn build(docker: &Docker, server: &ServerBinary, name: &str) -> Result<()> {
    let what = || format!("building the image {name}");
    let binary = read_linux_binary(server)?;
    let engine = docker.version().await.map_err(failed(what()))?;
    let mut layer = ArchiveBuilder::new();
    layer.file(BINARY, 0o755, &binary);
    layer.directory("tmp", 0o777);
    let layer = layer.finish();
    let config = json!({
        "os": "linux",
        "architecture": engine.arch,
        "created": humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
        "config": { "Entrypoint": [format!("/{BINARY}")], "Labels": { DIGEST_LABEL: server.sha256 } },
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{}", sha256(&layer))] },
    });
    let manifest =
        json!([{ "Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"] }]);
    let mut image = ArchiveBuilder::new();
    image.file("manifest.json", 0o644, manifest.to_string().as_bytes());
    image.file("config.json", 0o644, config.to_string().as_bytes());
    image.file("layer.tar", 0o644, &layer);
    let body = body_full(Bytes::from(image.finish()));
    let loading = docker.import_image(ImportImageOptions::default(), body, None);
    let loaded: Result<Vec<_>, BollardError> = loading.try_collect().await;
    loaded.map(drop).map_err(failed(what()))
}

/// Reads the server's file. Rejects one that can't run in a container, such as a binary for macOS, or a script.
fn read_linux_binary(server: &ServerBinary) -> Result<Vec<u8>> {
    let path = server.path.display();
    let binary = std::fs::read(&server.path).map_err(failed(format!("reading {path}")))?;
    if binary.starts_with(b"\x7fELF") {
        return Ok(binary);
    }
    Err(failed(format!("building an image from {path}"))(format!(
        "containers need a binary for Linux; pass `--image nats:{}`, or set LIFEBOAT_IMAGE",
        server.version
    )))
}

/// Waits for an exclusive lock on a file. Images are built under a lock on the binary, which needs no separate
/// lock file.
fn lock_file(path: &Path) -> std::io::Result<File> {
    let lock = File::open(path)?;
    lock.lock()?;
    Ok(lock)
}

/// Finds a container image and reads the version of its server. Pulls the image if the engine does not have it.
///
/// The result identifies the image by its digest. A cluster that uses it runs exactly this image, even if the name
/// refers to another one later.
///
/// # Errors
/// [`Error::Engine`](crate::Error::Engine) if no container engine responds; [`BinaryError::Unusable`] if the image
/// does not exist, or its entrypoint is not `nats-server`.
pub async fn identify_image(reference: &str) -> Result<ServerBinary> {
    let engine = Engine::connect().await?;
    let (docker, reference) = (engine.docker().clone(), reference.to_owned());
    let owner = Owner::current();
    let identifying = async move {
        let id = find_or_pull(&docker, &reference).await?;
        let registration = register(&owner)?;
        let output = run_once(&docker, &id, &owner, &["--version"], None).await?;
        registration.remove();
        let version = output.trim().trim_start_matches("nats-server:");
        let version = parse_version(version).map_err(|_| BinaryError::Unusable {
            path: PathBuf::from(&reference),
            reason: format!("`--version` printed {:?}", output.trim()),
        })?;
        Ok(ServerBinary {
            path: Path::new(&reference).to_owned(),
            version,
            sha256: id.trim_start_matches("sha256:").to_owned(),
            source: ServerSource::Image,
        })
    };
    engine.run(identifying).await
}

/// Returns the ID of an image. Pulls the image from its registry if the engine does not have it.
pub(super) async fn find_or_pull(docker: &Docker, reference: &str) -> Result<String> {
    let unusable = |reason: String| BinaryError::Unusable {
        path: PathBuf::from(reference),
        reason,
    };
    let inspected = match docker
        .inspect_image(reference, None::<InspectImageOptions>)
        .await
    {
        Err(error) if is_not_found(&error) => {
            let options = CreateImageOptionsBuilder::new()
                .from_image(&with_tag(reference))
                .build();
            let pulling = docker.create_image(Some(options), None, None);
            let pulled: Result<Vec<_>, BollardError> = pulling.try_collect().await;
            pulled.map_err(|error| unusable(pull_failure(reference, &error)))?;
            docker
                .inspect_image(reference, None::<InspectImageOptions>)
                .await
        }
        other => other,
    };
    let image = inspected.map_err(|error| unusable(error.to_string()))?;
    Ok(image
        .id
        .ok_or_else(|| unusable(String::from("the image has no ID")))?)
}

/// Adds the tag `latest` to a name without a tag or digest. The engine would pull all tags of such a name.
fn with_tag(reference: &str) -> String {
    // A colon before the last slash belongs to the port of a registry.
    let name = reference.rsplit('/').next().unwrap_or_default();
    if name.contains([':', '@']) {
        reference.to_owned()
    } else {
        format!("{reference}:latest")
    }
}

/// Registries report a private image in many ways, also as a missing one, so that every failure gets the advice.
fn pull_failure(reference: &str, error: &BollardError) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "._-/:@".contains(letter);
    // Other characters are invalid in names of images, and unsafe in a command.
    let image = Some(reference).filter(|name| name.chars().all(is_plain));
    format!(
        "cannot pull the image: {error}; if it is private, run `docker pull {}` first, which uses your login",
        image.unwrap_or("IMAGE")
    )
}

/// Runs the server of an image with `-t` on a configuration, and returns its output.
pub(crate) async fn check_config(image: &ServerBinary, name: &str, text: String) -> Result<String> {
    let engine = Engine::connect().await?;
    let (docker, id) = (engine.docker().clone(), image_of(&engine, image).await?);
    let (owner, path) = (Owner::current(), format!("/{name}"));
    let mut files = ArchiveBuilder::new();
    // The server of an image may run as any user.
    files.file(name, 0o644, text.as_bytes());
    let files = Some(files.finish());
    let checking = async move {
        let registration = register(&owner)?;
        let output = run_once(&docker, &id, &owner, &["-t", "--config", &path], files).await?;
        registration.remove();
        Ok(output)
    };
    engine.run(checking).await
}

/// Runs an image without a network, after it has received an archive of files. Returns its output.
async fn run_once(
    docker: &Docker,
    image: &str,
    owner: &Owner,
    arguments: &[&str],
    files: Option<Vec<u8>>,
) -> Result<String> {
    let what = || format!("running the image {image} with `{}`", arguments.join(" "));
    let config = ContainerCreateBody {
        image: Some(image.to_owned()),
        cmd: Some(arguments.iter().map(ToString::to_string).collect()),
        labels: Some(HashMap::from([owner.label()])),
        network_disabled: Some(true),
        ..ContainerCreateBody::default()
    };
    let creating = docker.create_container(None::<CreateContainerOptions>, config);
    let id = creating.await.map_err(failed(what()))?.id;
    let running = async {
        if let Some(files) = files {
            upload(docker, &id, "/", files).await?;
        }
        docker
            .start_container(&id, None::<StartContainerOptions>)
            .await?;
        let exit = docker.wait_container(&id, None::<WaitContainerOptions>);
        let exit = exit.try_collect::<Vec<_>>();
        // Only the output matters, not the exit status.
        let _exited = tokio::time::timeout(VERSION_TIMEOUT, exit).await;
        let logs = LogsOptionsBuilder::new().stdout(true).stderr(true).build();
        let lines: Vec<_> = docker.logs(&id, Some(logs)).try_collect().await?;
        Ok::<_, BollardError>(lines.into_iter().map(|line| line.to_string()).collect())
    };
    let output = running.await;
    let options = RemoveContainerOptionsBuilder::new()
        .force(true)
        .v(true)
        .build();
    let removed = docker.remove_container(&id, Some(options)).await;
    let output = output.map_err(failed(what()))?;
    // After an error, the registration stays active, and the watchdog removes the container.
    removed.map_err(failed(what()))?;
    Ok(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_for_macos_is_rejected_with_the_image_to_use() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, b"\xcf\xfa\xed\xfe").unwrap();
        let server = ServerBinary {
            path: file.path().to_owned(),
            version: semver::Version::new(2, 12, 8),
            sha256: String::new(),
            source: ServerSource::Cache,
        };
        let error = read_linux_binary(&server).unwrap_err().to_string();
        assert!(error.contains("`--image nats:2.12.8`"), "{error}");
    }

    #[test]
    fn name_without_a_tag_means_latest() {
        for name in ["nats", "library/nats", "localhost:5000/nats"] {
            assert_eq!(with_tag(name), format!("{name}:latest"));
        }
        for name in ["nats:2.12", "localhost:5000/nats:2", "nats@sha256:ab"] {
            assert_eq!(with_tag(name), name);
        }
    }
}

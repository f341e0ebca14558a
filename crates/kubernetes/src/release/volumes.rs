//! Reads the volumes after the servers have stopped, through pods that mount them read-only.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use lifeboat_wait::{Probe, pause_for, until};
use serde_json::json;

use super::operations::Claims;
use super::pod::Slot;
use super::state::Release;
use crate::error::{Error, Result, io_error};
use crate::json::{name_of, text};

const STOPPED_WITHIN: Duration = Duration::from_secs(300);
/// A volume of a cloud can take minutes to move to another node.
const READER_WITHIN: Duration = Duration::from_secs(300);
const COPIED_WITHIN: Duration = Duration::from_secs(1800);
const MOUNT: &str = "/volume";
/// `kubectl exec` can exit with 0 although it has lost the end of the output. So the output ends with one of these words.
const COMPLETE: &str = "complete";
const ABSENT: &str = "absent";
/// How many seconds the command stays after its output, in each attempt. That lets a slow connection deliver the end.
const LINGER_SECONDS: [u32; 3] = [0, 2, 10];
/// It walks down the path, because a directory that it may not read would look like a missing one.
const COPY: &str = r#"cd "$0" || exit
for part; do
    [ -r . ] || exit
    [ -e "$part" ] || { printf absent; exit; }
    cd "./$part" || exit
done
tar -cf - . && printf complete"#;

fn reader_name(ordinal: usize) -> String {
    format!("lifeboat-reader-{ordinal}")
}

impl Release {
    /// Whether the store of each server is on a claim, and not encrypted.
    pub fn has_readable_volumes(&self) -> bool {
        let slots = self.slots();
        let mut started = slots.values().filter(|slot| slot.server.is_some());
        !self.is_encrypted.load(Ordering::Relaxed) && started.all(|slot| slot.store().is_some())
    }

    /// Returns the UIDs of what holds the files of the servers: their claims, or the pods that have none.
    ///
    /// # Errors
    /// If a request fails.
    pub async fn stores(&self) -> Result<BTreeSet<String>> {
        let (claims, slots) = (self.claims().await?, self.slots());
        let is_used =
            |name: &str| (slots.values()).any(|one| one.pod.claims().any(|own| own == name));
        let used = claims.into_iter().filter(|(name, _)| is_used(name));
        let pods = (slots.values()).filter(|one| one.has_pod && one.pod.claims().next().is_none());
        let pods = pods.map(|one| one.pod.uid.clone());
        Ok(used.map(|(_, uid)| uid).chain(pods).collect())
    }

    /// Stops all servers, and mounts their volumes for [`Self::copy_store`].
    ///
    /// # Errors
    /// If a pod stays.
    pub async fn stop(&self) -> Result<()> {
        // Otherwise, Kubernetes could delete the claims with the pods.
        let spec = json!({ "replicas": 0, "persistentVolumeClaimRetentionPolicy": { "whenScaled": "Retain" } });
        let patch = format!("--patch={}", json!({ "spec": spec }));
        for set in self.stateful_sets().await? {
            self.kubectl
                .run(&[
                    "patch",
                    "statefulset",
                    name_of(&set),
                    "--type=merge",
                    &patch,
                ])
                .await?;
        }
        self.wait_observed(STOPPED_WITHIN, |slot| {
            slot.has_pod
                .then(|| format!("pod {} is still there", slot.pod.name))
        })
        .await?;
        let (claims, slots) = (self.claims().await?, self.slots());
        let readers = slots.iter().map(async |(ordinal, slot)| {
            (
                *ordinal,
                self.start_reader(slot, &claims)
                    .await
                    .map_err(|error| error.to_string()),
            )
        });
        let readers = join_all(readers).await;
        self.readers.get_or_init(|| readers.into_iter().collect());
        Ok(())
    }

    /// Returns the path of the store in the volume, or nothing if there is no volume.
    async fn start_reader(&self, slot: &Slot, claims: &Claims) -> Result<Option<PathBuf>> {
        let (pod, name) = (&slot.pod, reader_name(slot.pod.ordinal));
        let (claim, path) = slot
            .store()
            .ok_or_else(|| Error::Failed(format!("the volume of pod {} is unknown", pod.name)))?;
        if claims.iter().all(|(own, _)| own != claim) {
            return Ok(None);
        }
        let image = self
            .reader_image
            .as_deref()
            .unwrap_or(text(&pod.container["image"]));
        let mut spec = json!({
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 0,
            "automountServiceAccountToken": false,
            "containers": [{
                "name": "reader",
                "image": image,
                "command": ["sleep", "86400"],
                "securityContext": pod.container["securityContext"],
                "volumeMounts": [{ "name": "store", "mountPath": MOUNT, "readOnly": true }],
            }],
            "volumes": [{ "name": "store", "persistentVolumeClaim": { "claimName": claim, "readOnly": true } }],
        });
        for field in [
            "securityContext",
            "tolerations",
            "nodeSelector",
            "imagePullSecrets",
        ] {
            spec[field] = pod.spec[field].clone();
        }
        let reader = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": name }, "spec": spec });
        self.kubectl
            .send(&["create", "--filename=-"], &reader)
            .await?;
        let started = until(READER_WITHIN, || async {
            pause_for(Duration::from_millis(500)).await;
            let status = self
                .kubectl
                .json(&["get", "pod", &name, "--output=json"])
                .await
                .map(|mut own| own["status"].take());
            match status {
                Ok(status)
                    if status["phase"] == "Pending"
                        && !status.to_string().contains("ImagePullBackOff") =>
                {
                    Probe::Pending(String::from("it is pending"))
                }
                Ok(status) => Probe::Ready(status["phase"] == "Running"),
                Err(error) => Probe::Pending(error.to_string()),
            }
        });
        match started.await {
            Ok(true) => Ok(Some(path)),
            Ok(false) => Err(Error::Failed(format!(
                "the image {image} can't read volumes; set `reader_image` in [kubernetes] to one with sh, sleep and tar"
            ))),
            Err(late) => Err(Error::Failed(format!(
                "the pod that reads claim {claim} did not start: {late}"
            ))),
        }
    }

    /// Copies a directory of a stopped server's store. Returns `false` if it does not exist.
    ///
    /// # Errors
    /// If the volume was not mounted, or the copy is incomplete.
    pub async fn copy_store(&self, ordinal: usize, directory: &Path, to: &Path) -> Result<bool> {
        let reader = self.readers.get().and_then(|all| all.get(&ordinal));
        let reader =
            reader.ok_or_else(|| Error::Failed(String::from("its volume was not mounted")))?;
        let Some(store) = reader.clone().map_err(Error::Failed)? else {
            return Ok(false);
        };
        let source = store.join(directory);
        for seconds in LINGER_SECONDS {
            let script = format!("({COPY}) && sleep {seconds}");
            let mut command = self.kubectl.command(&[
                "exec",
                &reader_name(ordinal),
                "--",
                "sh",
                "-c",
                &script,
                MOUNT,
            ]);
            match self.transfer(command.args(&source), to).await? {
                Transfer::Complete => return Ok(true),
                Transfer::Absent => return Ok(false),
                Transfer::CutOff => {}
            }
        }
        Err(Error::Failed(format!(
            "copying {}: the transfer ended early in {} attempts",
            directory.display(),
            LINGER_SECONDS.len()
        )))
    }

    async fn transfer(&self, command: &mut tokio::process::Command, to: &Path) -> Result<Transfer> {
        let failed = || io_error(format!("copying a store to {}", to.display()));
        let parent = to.parent().unwrap_or(to);
        let file = fs::create_dir_all(parent)
            .and_then(|()| tempfile::tempfile_in(parent))
            .map_err(failed())?;
        command.stdout(file.try_clone().map_err(failed())?);
        self.kubectl.finish(command, None, COPIED_WITHIN).await?;
        let target = to.to_owned();
        let unpacked = lifeboat_wait::spawn_blocking(move || unpack(file, &target)).await;
        unpacked
            .map_err(io::Error::other)
            .flatten()
            .map_err(failed())
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Transfer {
    Complete,
    Absent,
    CutOff,
}

fn unpack(mut file: File, to: &Path) -> io::Result<Transfer> {
    let (length, mut end) = (file.metadata()?.len(), Vec::new());
    file.seek(SeekFrom::Start(
        length.saturating_sub(COMPLETE.len() as u64),
    ))?;
    file.read_to_end(&mut end)?;
    if end == ABSENT.as_bytes() {
        return Ok(Transfer::Absent);
    } else if end != COMPLETE.as_bytes() {
        return Ok(Transfer::CutOff);
    }
    file.rewind()?;
    fs::create_dir_all(to)?;
    for entry in tar::Archive::new(io::BufReader::new(file)).entries()? {
        let mut entry = entry?;
        // A link could lead to files of this machine.
        if entry.header().entry_type().is_file() || entry.header().entry_type().is_dir() {
            entry.set_mask(0o077);
            entry.unpack_in(to)?;
        }
    }
    Ok(Transfer::Complete)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn copy(volume: &Path, path: &str, cut: u64) -> (Transfer, tempfile::TempDir) {
        let (file, to) = (tempfile::tempfile().unwrap(), tempfile::tempdir().unwrap());
        let mut command = Command::new("sh");
        command.args(["-c", COPY]).arg(volume).args(Path::new(path));
        command.stdout(file.try_clone().unwrap()).status().unwrap();
        file.set_len(file.metadata().unwrap().len().saturating_sub(cut))
            .unwrap();
        (unpack(file, to.path()).unwrap(), to)
    }

    #[test]
    fn only_a_complete_transfer_counts() {
        let volume = tempfile::tempdir().unwrap();
        let stream = volume.path().join("$G/streams/-S");
        fs::create_dir_all(&stream).unwrap();
        fs::write(stream.join("1.blk"), "messages").unwrap();
        let (copied, to) = copy(volume.path(), "$G/streams/-S", 0);
        assert_eq!(copied, Transfer::Complete);
        assert_eq!(fs::read(to.path().join("1.blk")).unwrap(), b"messages");
        assert_eq!(copy(volume.path(), "$G/streams/T", 0).0, Transfer::Absent);
        for cut in [1, 8, u64::MAX] {
            assert_eq!(
                copy(volume.path(), "$G/streams/-S", cut).0,
                Transfer::CutOff
            );
        }
        assert_eq!(
            copy(&volume.path().join("unmounted"), "$G", 0).0,
            Transfer::CutOff
        );
    }
}

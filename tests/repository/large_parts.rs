//! Parts that are large enough to be packed inside the repository, and to be hashed and synced in other threads.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::context::RepoContext;

const MESSAGE_BYTES: usize = 300_001;
const DAMAGED: i32 = 13;

/// Starts a server whose stream S has messages that can't be compressed.
async fn start_with_random_messages(mib: usize) -> RepoContext {
    let context = RepoContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    context.add_point();
    let mut random = fastrand::Rng::with_seed(5);
    for _ in 0..(mib << 20) / MESSAGE_BYTES {
        let mut payload = vec![0; MESSAGE_BYTES];
        random.fill(&mut payload);
        context.client.request("S.n", payload.into()).await.unwrap();
    }
    context
}

fn sha256_of(file: &Path) -> String {
    let digest = Sha256::digest(fs::read(file).unwrap());
    Vec::from_iter(digest.iter().map(|byte| format!("{byte:02x}"))).concat()
}

fn newest_part(context: &RepoContext) -> PathBuf {
    context.objects("data/S/*").pop().unwrap()
}

fn assert_no_unfinished_directory(context: &RepoContext) {
    for entry in fs::read_dir(&context.location).unwrap() {
        let name = entry.unwrap().file_name();
        assert!(!name.to_string_lossy().starts_with('.'), "{name:?}");
    }
}

async fn assert_restorable(context: &RepoContext) {
    let content = context.content("S").await;
    context.delete_stream("S").await;
    context.run("restore account", 0);
    assert!(context.content("S").await == content);
}

#[tokio::test]
async fn large_part_is_named_by_its_digest_and_restores() {
    let context = start_with_random_messages(36).await;
    context.add_point();

    let part = newest_part(&context);
    let digits = sha256_of(&part);
    assert!(
        part.to_string_lossy().ends_with(&format!("-{digits}.tar")),
        "{part:?}"
    );
    assert_no_unfinished_directory(&context);
    assert_restorable(&context).await;
}

/// The temporary export of a restore has no digest, and other exports need one.
#[tokio::test]
async fn export_into_the_work_directory_has_its_digest() {
    let context = start_with_random_messages(2).await;
    context.add_point();
    context.run("repo export out --work-dir .", 0);

    let backup = context.lifeboat.home.path().join("out/S");
    let manifest = fs::read_to_string(backup.join("lifeboat.json")).unwrap();
    assert!(
        manifest.contains(&sha256_of(&backup.join("stream.tar.s2"))),
        "{manifest}"
    );
}

#[tokio::test]
async fn restore_rejects_a_flipped_bit_anywhere_in_a_large_part() {
    let context = start_with_random_messages(9).await;
    context.add_point();
    context.delete_stream("S").await;

    let part = newest_part(&context);
    let intact = fs::read(&part).unwrap();
    // Only the SHA-256 covers the last byte, which is padding.
    for position in [0, intact.len() / 2, intact.len() - 1] {
        let mut damaged = intact.clone();
        damaged[position] ^= 1;
        fs::write(&part, damaged).unwrap();
        let stderr = context.run("restore account", DAMAGED).stderr;
        assert!(stderr.contains("differs from its SHA-256"), "{stderr}");
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn large_part_reaches_a_directory_on_another_file_system() {
    let context = start_with_random_messages(9).await;
    let other_disk = tempfile::tempdir_in("/dev/shm").unwrap();
    let first = newest_part(&context);
    fs::copy(&first, other_disk.path().join(first.file_name().unwrap())).unwrap();
    let parts = Path::new(&context.location).join("data/S");
    fs::remove_dir_all(&parts).unwrap();
    std::os::unix::fs::symlink(&other_disk, &parts).unwrap();

    context.add_point();
    assert_no_unfinished_directory(&context);
    assert_restorable(&context).await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn large_part_removes_what_a_killed_writer_has_packed() {
    let context = start_with_random_messages(9).await;
    let boot_id = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    let name = format!(".lifeboat-partial.{}.killed.scratch", &boot_id[..8]);
    let abandoned = Path::new(&context.location).join(name);
    fs::create_dir(&abandoned).unwrap();
    fs::write(abandoned.join("part"), "unfinished").unwrap();
    context.run("repo verify", 0);

    context.add_point();
    assert_no_unfinished_directory(&context);
}

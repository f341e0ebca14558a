//! Files of later servers are read, or are unsupported. They are never damaged, and their content is never lost.
//!
//! Each test rewrites a file of a real server.

use std::fs;
use std::io::{Read as _, Write as _};
use std::path::PathBuf;

use highway::{HighwayHash as _, HighwayHasher, Key};
use lifeboat_archive::internal::{ArchiveFormat, BackupLayout};
use rstest::rstest;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::salvage::{call, copy_disk};
use crate::support::context::{STREAM, TestContext};

const HASH_BYTES: usize = 8;
/// The limit makes the server use small blocks, and evicts the first messages.
const MAX_BYTES: u64 = 100_000;

/// Appends the hash with which a server ends the index of a stream.
pub(crate) fn sealed_index(stream: &str, body: &[u8]) -> Vec<u8> {
    let digest = Sha256::digest(stream);
    let (words, _) = digest.as_chunks();
    let key = Key(std::array::from_fn(|at| u64::from_le_bytes(words[at])));
    let hash = HighwayHasher::new(key).hash64(body);
    [body, &hash.to_le_bytes()].concat()
}

/// Copies an index field by field.
struct IndexCopy<'a> {
    rest: &'a [u8],
    written: Vec<u8>,
}

impl<'a> IndexCopy<'a> {
    fn bytes(&mut self, length: usize) -> &'a [u8] {
        let bytes = self.rest.split_off(..length).unwrap();
        self.written.extend(bytes);
        bytes
    }

    /// Copies varints, and returns the last one.
    fn numbers(&mut self, count: usize) -> u64 {
        let mut number = 0;
        for _ in 0..count {
            let length = self.rest.iter().position(|byte| *byte < 0x80).unwrap() + 1;
            let digits = self.bytes(length).iter().rev();
            number = digits.fold(0, |all, digit| (all << 7) | u64::from(digit & 0x7f));
        }
        number
    }
}

/// Gives each block the lowest sequence in its file.
fn to_version_5(index: &[u8]) -> Vec<u8> {
    assert_eq!(index[..2], [11, 4]);
    let mut copy = IndexCopy {
        rest: &index[2..index.len() - HASH_BYTES],
        written: vec![11, 5],
    };
    for _subject in 0..copy.numbers(7) {
        let length = copy.numbers(1);
        copy.bytes(length.try_into().unwrap());
        copy.numbers(3);
    }
    for _block in 0..copy.numbers(1) {
        let deletions = copy.numbers(7);
        copy.numbers(2);
        copy.written.push(1);
        if deletions > 0 {
            // A header, and one node of 2,048 sequences.
            assert_eq!(copy.bytes(10 + 266)[..3], [22, 2, 1]);
        }
    }
    sealed_index(STREAM, &[&copy.written, copy.rest].concat())
}

/// The copy `disk` of a server's store.
struct Disk {
    context: TestContext,
    /// The directory of the stream, relative to that of the test.
    stream: String,
    messages: u64,
}

impl Disk {
    /// The stream has several blocks, evicted messages, a deleted message, and a consumer.
    async fn new() -> Self {
        let context = TestContext::start_version(1, "2.15.1").await;
        let limits = json!({ "max_bytes": MAX_BYTES });
        context.create_stream(STREAM, 1, &limits).await;
        let consumer = json!({ "durable_name": "billing", "ack_policy": "explicit" });
        let connection = &context.connection;
        connection.create_consumer(STREAM, &consumer).await.unwrap();
        context.publish_bulk(STREAM, 150, 1000).await;
        let deletion = json!({ "seq": 100, "no_erase": true });
        let deleted = context.api("STREAM.MSG.DELETE.ORDERS", &deletion).await;
        deleted.unwrap();
        context.consume(STREAM, "billing", 10, |_| true).await;
        let info = connection.stream_info(STREAM).await.unwrap();
        let stream = copy_disk(&context, "disk").await;
        Self {
            context,
            stream,
            messages: info.state.messages,
        }
    }

    fn path(&self, file: &str) -> PathBuf {
        self.context.path(&self.stream).join(file)
    }

    fn rewrite(&self, file: &str, change: impl FnOnce(Vec<u8>) -> Vec<u8>) {
        let content = fs::read(self.path(file)).unwrap();
        fs::write(self.path(file), change(content)).unwrap();
    }

    /// Returns the names of the blocks, oldest first.
    fn blocks(&self) -> Vec<String> {
        let names = (1..20).map(|number| format!("msgs/{number}.blk"));
        names.filter(|name| self.path(name).exists()).collect()
    }

    fn json(&self, line: &str, code: i32) -> Value {
        let line = format!("{} --json", line.replace("STREAM", &self.stream));
        call(&self.context, &line).expect_code(code).json()
    }

    /// Runs a command that has to name an unsupported file, and to raise no alarm.
    #[track_caller]
    fn expect_unsupported(&self, line: &str, code: i32) {
        expect_unsupported(&self.context, &line.replace("STREAM", &self.stream), code);
    }
}

#[track_caller]
fn expect_unsupported(context: &TestContext, line: &str, code: i32) {
    let called = call(context, line).expect_code(code);
    let output = called.stdout + &called.stderr;
    assert!(output.contains("unsupported"), "{output}");
    for alarm in [
        "damage",
        "is lost",
        "are lost",
        "a loss",
        "crash",
        "  missing ",
    ] {
        assert!(!output.contains(alarm), "{alarm}: {output}");
    }
}

fn later_index(disk: &Disk) {
    disk.rewrite("msgs/index.db", |_| sealed_index(STREAM, b"\x0b\x06 news"));
}

/// Returns a block with the header of an unknown compression.
fn later_compression(block: Vec<u8>) -> Vec<u8> {
    let scrambled = block.into_iter().map(|byte| !byte);
    b"cmp\x02\x7f".iter().copied().chain(scrambled).collect()
}

fn later_first_block(disk: &Disk) {
    disk.rewrite(&disk.blocks()[0], later_compression);
}

fn later_inner_block(disk: &Disk) {
    disk.rewrite(&disk.blocks()[1], later_compression);
}

fn later_blocks_and_index(disk: &Disk) {
    for block in &disk.blocks()[1..] {
        disk.rewrite(block, later_compression);
    }
    later_index(disk);
}

fn later_consumer_state(disk: &Disk) {
    disk.rewrite("obs/billing/o.dat", |_| b"\x16\x03 news".to_vec());
}

#[tokio::test]
async fn version_5_of_the_index_is_read() {
    let disk = Disk::new().await;
    disk.rewrite("msgs/index.db", |index| to_version_5(&index));
    let report = disk.json("verify STREAM", 0);
    assert_eq!(report["read"]["messages"], disk.messages);
    let report = disk.json("salvage disk --out saved", 0);
    assert_eq!(report["streams"][0]["messages"], disk.messages);
}

#[rstest]
#[case::index(later_index, 11)]
#[case::first_block(later_first_block, 12)]
#[case::inner_block(later_inner_block, 12)]
#[case::blocks_and_index(later_blocks_and_index, 12)]
#[case::consumer_state(later_consumer_state, 12)]
#[tokio::test]
async fn later_file_of_a_store_is_unsupported(#[case] change: fn(&Disk), #[case] salvage: i32) {
    let disk = Disk::new().await;
    change(&disk);
    disk.expect_unsupported("verify STREAM", 16);
    disk.expect_unsupported("convert STREAM converted --to block", 16);
    disk.expect_unsupported("salvage disk --out saved", salvage);
    let report = disk.json("salvage disk --dry-run", salvage);
    assert_eq!(report["streams"][0]["lost"], json!([]));
    assert_ne!(report["streams"][0]["messages"], 0);
}

#[tokio::test]
async fn damage_beside_a_later_file_is_found() {
    let disk = Disk::new().await;
    later_index(&disk);
    disk.rewrite(&disk.blocks()[1], |mut block| {
        block[500] ^= 1;
        block
    });
    assert_eq!(disk.json("verify STREAM", 13)["result"], "damaged");
    let report = disk.json("salvage disk --dry-run", 12);
    assert_eq!(report["streams"][0]["lost"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn flipped_version_of_an_index_is_damage() {
    let disk = Disk::new().await;
    disk.rewrite("msgs/index.db", |mut index| {
        index[1] ^= 2;
        index
    });
    assert_eq!(disk.json("verify STREAM", 13)["result"], "damaged");
}

/// The backup has no manifest, like one of the `nats` CLI. Its consumer's entry stands in for an unknown one.
#[rstest]
#[case::version("NATSARC1", "NATSARC2", 12)]
#[case::entry("consumers/billing", "novelties/billing", 11)]
#[tokio::test]
async fn later_message_archive_is_unsupported(
    #[case] known: &str,
    #[case] later: &str,
    #[case] salvage: i32,
) {
    let context = TestContext::start_version(1, "2.15.1").await;
    context.create_stream(STREAM, 1, &json!({})).await;
    let consumer = json!({ "durable_name": "billing", "ack_policy": "explicit" });
    let connection = &context.connection;
    connection.create_consumer(STREAM, &consumer).await.unwrap();
    context.publish_bulk(STREAM, 10, 100).await;
    let backup = context.path("nightly");
    let _saved = context.call_backup(STREAM, &backup).expect_code(0);
    fs::remove_file(backup.join("lifeboat.json")).unwrap();

    let path = BackupLayout::at(&backup).archive(ArchiveFormat::Message);
    let mut content = Vec::new();
    let mut packed = minlz::s2::Reader::new(fs::File::open(&path).unwrap());
    packed.read_to_end(&mut content).unwrap();
    for (known, later) in [(known, later), ("consumer_count\":1", "consumer_count\":0")] {
        let at = memchr::memmem::find(&content, known.as_bytes()).unwrap();
        content[at..][..later.len()].copy_from_slice(later.as_bytes());
    }
    let mut packed = minlz::s2::Writer::new(fs::File::create(&path).unwrap());
    packed.write_all(&content).unwrap();
    packed.flush().unwrap();

    expect_unsupported(&context, "verify nightly", 16);
    expect_unsupported(&context, "salvage nightly --out saved", salvage);
    context.delete_stream(STREAM).await;
    let _refused = context.call_restore(&backup, &[]).expect_code(16);
}

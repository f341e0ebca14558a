//! Measures how fast archives are verified, converted and salvaged, and how much memory that takes.
//!
//! `cargo bench -p lifeboat-archive --bench archive -- [GIB]...` creates a backup of each size (1 GiB by default) in both formats. The
//! steps before `scan` show the cost of its parts: reading, hashing and decompressing. A salvage reads
//! sources with one flipped bit each. Each step runs in its own process,
//! which shows its peak memory. Compare only results of the same run.

#![expect(clippy::print_stdout, clippy::unwrap_used, reason = "a benchmark")]

use std::fs::{self, File};
use std::hint::black_box;
use std::io::{BufReader, BufWriter, Read as _, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use highway::{HighwayHash as _, HighwayHasher, Key};
use lifeboat_archive::internal::offline::{
    BackupFiles, ExtractOptions, RewriteOptions, SalvageOptions, convert, extract, salvage, verify,
};
use lifeboat_archive::internal::{Archive, ArchiveFormat, BackupLayout, Level};
use sha2::{Digest as _, Sha256};

const STEPS: [&str; 8] = [
    "read",
    "sha256",
    "decompress",
    "decompress+hash",
    "scan",
    "verify",
    "convert",
    "salvage",
];
/// The size of a message. One half is random, so that the archive compresses like JSON with identifiers.
const PAYLOAD: usize = 1 << 10;
/// The approximate size of a stored message with its subject and header.
const RECORD: usize = PAYLOAD + 60;
const ROUNDS: usize = 3;
/// Of larger streams, only the store and all sources together are measured.
const ALL_STEPS_UP_TO_GIB: u64 = 8;

fn main() {
    let arguments = std::env::args().skip(1);
    // Cargo adds this argument.
    let arguments: Vec<String> = arguments.filter(|text| text != "--bench").collect();
    if let [step, directory] = &arguments[..]
        && STEPS.contains(&step.as_str())
    {
        return run_step(step, Path::new(directory));
    }
    println!(
        "{:>5} {:8} {:16} {:>8} {:>8} {:>9}",
        "GiB", "format", "step", "seconds", "GB/s", "peak MiB"
    );
    for size in &arguments {
        measure(size.parse().unwrap());
    }
    if arguments.is_empty() {
        measure(1);
    }
}

fn measure(gib: u64) {
    let parent = std::env::var_os("BENCH_DIR").unwrap_or("/var/tmp".into());
    let temp_dir = tempfile::tempdir_in(parent).unwrap();
    let message = temp_dir.path().join("message");
    write_backup(&message, gib << 30);
    let block = temp_dir.path().join("block");
    convert_to(ArchiveFormat::Block, &message, &block);
    let store = extract_to(&block, &temp_dir.path().join("store"));
    let sources = [
        ("block", &block, &STEPS[..]),
        ("message", &message, &STEPS),
        ("store", &store, &STEPS[6..]),
    ];
    for (number, (format, directory, steps)) in (1..).zip(sources) {
        for step in steps {
            if *step == "salvage" {
                flip_a_bit(directory, number);
            }
            if gib <= ALL_STEPS_UP_TO_GIB || format == "store" {
                print_step(gib, format, step, directory);
            }
        }
    }
    print_step(gib, "all 3", "salvage", temp_dir.path());
    // The time has to grow like the size.
    for mib in [8, 64] {
        fs::remove_dir_all(store.join("msgs")).unwrap();
        fs::create_dir(store.join("msgs")).unwrap();
        let mut noise = vec![0; mib << 20];
        fastrand::Rng::with_seed(1).fill(&mut noise);
        fs::write(store.join("msgs/1.blk"), noise).unwrap();
        print_step(0, &format!("noise {mib}"), "salvage", &store);
    }
}

fn print_step(gib: u64, format: &str, step: &str, directory: &Path) {
    let rounds = if STEPS[6..].contains(&step) {
        1
    } else {
        ROUNDS
    };
    let runs = (0..rounds).map(|_| run_in_process(step, directory));
    let mut runs: Vec<_> = runs.collect();
    runs.sort_by(|a, b| a[0].total_cmp(&b[0]));
    let [seconds, bytes, peak] = runs[rounds / 2];
    let rate = bytes / 1e9 / seconds;
    println!("{gib:>5} {format:8} {step:16} {seconds:>8.2} {rate:>8.2} {peak:>9.0}");
}

/// Returns the directory of the stream in a new store.
fn extract_to(backup: &Path, store: &Path) -> std::path::PathBuf {
    fs::create_dir(store).unwrap();
    let account = String::from("$G");
    let options = ExtractOptions {
        account,
        new_account: true,
        config: None,
        file_storage: false,
        stopped: true,
    };
    extract(&BackupFiles::open(backup).unwrap(), store, &options, None)
        .unwrap()
        .directory
}

/// Flips a bit after so many fifths of the archive, or of a block.
fn flip_a_bit(directory: &Path, fifths: u64) {
    let layout = BackupLayout::at(directory);
    let path = layout
        .formats()
        .first()
        .map_or(directory.join("msgs/7.blk"), |format| {
            layout.archive(*format)
        });
    let file = File::options().read(true).write(true).open(path).unwrap();
    let (at, mut byte) = (file.metadata().unwrap().len() / 5 * fifths, [0]);
    file.read_exact_at(&mut byte, at).unwrap();
    file.write_all_at(&[byte[0] ^ 4], at).unwrap();
}

/// Salvages the sources in a directory, and returns the size of the messages.
fn salvage_all(directory: &Path) -> u64 {
    let (mut options, target) = (
        SalvageOptions::new([directory]),
        directory.with_extension("saved"),
    );
    options.target = Some(target.clone());
    let report = salvage(&options, None).unwrap();
    assert!(report.streams.len() == 1 && report.streams[0].error.is_none());
    fs::remove_dir_all(target).unwrap();
    report.streams[0].messages * (PAYLOAD as u64 + 40)
}

/// Runs a step in a new process. Returns the seconds, the number of processed bytes, and the peak memory in MiB.
fn run_in_process(step: &str, directory: &Path) -> [f64; 3] {
    let mut command = Command::new(std::env::current_exe().unwrap());
    let output = command.arg(step).arg(directory).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let values = text.split_whitespace().map(|value| value.parse().unwrap());
    values.collect::<Vec<_>>().try_into().unwrap()
}

fn run_step(step: &str, directory: &Path) {
    let layout = BackupLayout::at(directory);
    let path = layout.archive(layout.formats().first().copied().unwrap_or_default());
    let began = Instant::now();
    let bytes = match step {
        "read" => read(&path, |_| {}),
        "sha256" => {
            let mut hasher = Sha256::new();
            let bytes = read(&path, |part| hasher.update(part));
            black_box(hasher.finalize());
            bytes
        }
        "decompress" => decompress(&path, |_| {}),
        "decompress+hash" => decompress(&path, |data| {
            for record in data.chunks(RECORD) {
                let mut hasher = HighwayHasher::new(Key([1, 2, 3, 4]));
                hasher.append(record);
                black_box(hasher.finalize64());
            }
        }),
        "scan" => {
            let archive = Archive::open(&path).unwrap();
            archive.scan(Level::Content).unwrap().stats.bytes
        }
        "verify" => {
            let backup = BackupFiles::open(directory).unwrap();
            let report = verify(&backup, Level::Content, None).unwrap();
            assert!(report.defects.first_damage().is_none());
            report.archive.unwrap().stats.bytes
        }
        "salvage" => salvage_all(directory),
        _ => convert_to_other_format(directory),
    };
    let seconds = began.elapsed().as_secs_f64();
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = peak.unwrap().split_whitespace().next().unwrap();
    println!("{seconds} {bytes} {}", kib.parse::<f64>().unwrap() / 1024.0);
}

fn read(path: &Path, mut process: impl FnMut(&[u8])) -> u64 {
    let mut file = File::open(path).unwrap();
    let mut buffer = vec![0; 1 << 18];
    let mut bytes = 0;
    loop {
        let count = file.read(&mut buffer).unwrap();
        if count == 0 {
            return bytes;
        }
        process(&buffer[..count]);
        bytes += count as u64;
    }
}

/// Decompresses an archive on one core and verifies its checksums. The reader of `minlz` would be slower, because it
/// does not use the processor's CRC instructions.
fn decompress(path: &Path, mut process: impl FnMut(&[u8])) -> u64 {
    let mut input = BufReader::with_capacity(1 << 18, File::open(path).unwrap());
    let mut header = [0; 4];
    let mut bytes = 0;
    let mut frame = Vec::new();
    while input.read_exact(&mut header).is_ok() {
        let [kind, a, b, c] = header;
        let length = u32::from_le_bytes([a, b, c, 0]);
        frame.clear();
        let mut content = input.by_ref().take(length.into());
        content.read_to_end(&mut frame).unwrap();
        let data = match kind {
            0 => minlz::s2::decode(&frame[4..]).unwrap(),
            1 => frame[4..].to_vec(),
            _ => continue,
        };
        let crc = crc32c::crc32c(&data).rotate_right(15);
        let crc = crc.wrapping_add(0xa282_ead8);
        assert_eq!(crc.to_le_bytes(), frame[..4]);
        process(&data);
        bytes += data.len() as u64;
    }
    bytes
}

/// Converts a backup and returns the size of its messages.
fn convert_to(format: ArchiveFormat, directory: &Path, target: &Path) -> u64 {
    let backup = BackupFiles::open(directory).unwrap();
    let options = RewriteOptions {
        format,
        rename: None,
        config: None,
        file_storage: false,
    };
    convert(&backup, target, &options, None).unwrap().messages * (PAYLOAD as u64 + 40)
}

fn convert_to_other_format(directory: &Path) -> u64 {
    let format = match BackupLayout::at(directory).formats().first() {
        Some(ArchiveFormat::Block) => ArchiveFormat::Message,
        Some(ArchiveFormat::Message) | None => ArchiveFormat::Block,
    };
    let target = directory.with_extension("converted");
    let bytes = convert_to(format, directory, &target);
    fs::remove_dir_all(&target).unwrap();
    bytes
}

/// Writes a backup with a message archive of about this size.
fn write_backup(directory: &Path, bytes: u64) {
    fs::create_dir(directory).unwrap();
    let count = bytes / PAYLOAD as u64;
    let state = format!(
        r#"{{"messages":{count},"bytes":{},"first_seq":1,"last_seq":{count},"consumer_count":0}}"#,
        count * (PAYLOAD as u64 + 40)
    );
    let config = r#"{"name":"BENCH","subjects":["bench.>"],"retention":"limits","storage":"file"}"#;
    let metadata = format!(r#"{{"config":{config},"state":{state}}}"#);
    let layout = BackupLayout::at(directory);
    fs::write(layout.metadata(), metadata).unwrap();
    let file = File::create(layout.archive(ArchiveFormat::Message)).unwrap();
    let mut output = minlz::s2::Writer::new(BufWriter::new(file));
    output.write_all(b"NATSARC1").unwrap();
    let mut entry = Vec::new();
    push_varints(&mut entry, [10, 2, 0, 0, state.len() as u64]);
    entry.extend(b"state.json");
    entry.extend(state.bytes());
    output.write_all(&entry).unwrap();
    let mut random = fastrand::Rng::with_seed(1);
    let mut payload = vec![b'x'; PAYLOAD];
    for sequence in 1..=count {
        random.fill(&mut payload[..PAYLOAD / 2]);
        let subject = format!("bench.{}", sequence % 100);
        let length = subject.len() as u64;
        // Times are signed, and their encoding uses the lowest bit for the sign.
        let time = 2 * (1_700_000_000_000_000_000 + sequence * 1000);
        entry.clear();
        push_varints(&mut entry, [length, time, sequence, 0, PAYLOAD as u64]);
        entry.extend(subject.bytes());
        entry.extend(&payload);
        output.write_all(&entry).unwrap();
    }
    output.write_all(&[0; 5]).unwrap();
    output.flush().unwrap();
}

fn push_varints(buffer: &mut Vec<u8>, values: [u64; 5]) {
    for mut value in values {
        while value > 0x7f {
            buffer.push(u8::try_from(value & 0x7f).unwrap() | 0x80);
            value >>= 7;
        }
        buffer.push(u8::try_from(value).unwrap());
    }
}

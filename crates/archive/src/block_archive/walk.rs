//! Reads the files of a block archive and passes their contents to a visitor.
//!
//! The order of the files is `meta.inf`, `meta.sum`, `msgs/<N>.blk`, `msgs/index.db` (optional), and for each
//! consumer `obs/<name>/meta.inf`, `meta.sum` and `o.dat`. The keys of all hashes depend on the stream's name in
//! `meta.inf`. Servers restore a tar in which any file except `meta.inf` is missing.

use std::collections::BTreeSet;

use serde_json::Value;

use super::super::consumer::{Consumer, ConsumerMemory, ConsumerState, is_valid_name};
use super::super::consumer_state;
use super::super::defect::{Defect, DefectKind, Level};
use super::super::resync::{Resync, Stamp};
use super::super::stream_index::Index;
use super::super::visitor::{
    Item, LostPart, StreamMeta, UnreadPart, VisitResult, VisitStop, Visitor,
};
use super::compressed;
use super::files::{BlockFiles, FileName};
use super::hash::HashKey;
use super::metadata::parse_metadata;
use super::record::{Record, Records};
use super::record_resync::{IntactRecords, find_block, intact_content};

/// Maximum length of the server error that is included in a defect.
const MAX_ERROR_BYTES: usize = 500;

/// Reads all files. Unlike a backup, a server's store can also contain files that servers derive from the blocks.
pub(crate) fn walk(
    files: &mut dyn BlockFiles,
    is_store: bool,
    level: Level,
    resync: Option<&Resync>,
    visitor: &mut Visitor<'_>,
) -> VisitResult {
    let mut walk = Walk {
        visitor,
        verify: level >= Level::Checksums,
        is_store,
        resyncs: resync.is_some(),
        stream: resync.and_then(|resync| resync.stream.clone()),
        sum: String::new(),
        has_sum: false,
        paths: BTreeSet::new(),
        last_block: None,
        last: Stamp::default(),
        has_index: false,
        consumer: None,
        consumer_memory: ConsumerMemory::default(),
    };
    let mut content = Vec::new();
    loop {
        let next = files.next(&mut content)?;
        for defect in files.take_defects() {
            walk.report(defect)?;
        }
        match next {
            Some((name, path)) => walk.file(name, &path, &content)?,
            None => return walk.end(),
        }
    }
}

struct Walk<'a> {
    visitor: &'a mut Visitor<'a>,
    /// Whether to verify checksums.
    verify: bool,
    is_store: bool,
    resyncs: bool,
    stream: Option<String>,
    /// The expected content of `meta.sum`.
    sum: String,
    has_sum: bool,
    /// Paths of the previous files, to detect duplicates.
    paths: BTreeSet<String>,
    last_block: Option<u64>,
    /// The last record with a sequence of its own.
    last: Stamp,
    has_index: bool,
    consumer: Option<UnfinishedConsumer>,
    consumer_memory: ConsumerMemory,
}

/// A consumer whose files were read only in part.
struct UnfinishedConsumer {
    consumer: Consumer,
    /// The expected content of `meta.sum`.
    sum: String,
    has_sum: bool,
    has_state: bool,
}

impl Walk<'_> {
    fn report(&mut self, defect: Defect) -> VisitResult {
        (self.visitor)(Item::Defect(defect))
    }

    fn report_loss(&mut self, defect: Defect, part: LostPart) -> VisitResult {
        self.report(defect)?;
        (self.visitor)(Item::Lost(part))
    }

    fn report_unread(&mut self, defect: Defect, part: UnreadPart) -> VisitResult {
        self.report(defect)?;
        (self.visitor)(Item::Unread(part))
    }

    fn file(&mut self, name: FileName, path: &str, content: &[u8]) -> VisitResult {
        // Files that do not belong in a backup are ignored or reported below.
        let is_expected = !matches!(
            name,
            FileName::Errors | FileName::Key | FileName::Fragment | FileName::Other
        );
        if is_expected && !self.paths.insert(path.to_owned()) {
            return self.report(DefectKind::Duplicate.at(path, "the archive contains it twice"));
        }
        match name {
            FileName::Meta => self.meta(content),
            FileName::MetaSum => {
                self.has_sum = true;
                let is_valid = self.sum.is_empty() || content == self.sum.as_bytes();
                self.check_sum("meta.sum", is_valid, LostPart::Config)
            }
            FileName::Block(number) => self.block(number, content),
            FileName::Fragment => self.fragment(content),
            FileName::Index => self.index(content),
            FileName::ConsumerMeta(consumer) => self.consumer_meta(consumer, content),
            FileName::ConsumerSum(consumer) => self.consumer_sum(&consumer, content),
            FileName::ConsumerState(consumer) => self.consumer_state(&consumer, content),
            FileName::Errors => {
                let error = String::from_utf8_lossy(&content[..content.len().min(MAX_ERROR_BYTES)]);
                let detail = format!("the server failed to read the complete stream: {error}");
                self.report(DefectKind::ServerError.at(path, detail))
            }
            FileName::Other if self.is_store => Ok(()),
            FileName::Key | FileName::Other => {
                let detail = "servers do not write this file";
                self.report(DefectKind::UnexpectedFile.at(path, detail))
            }
        }
    }

    fn meta(&mut self, content: &[u8]) -> VisitResult {
        const PLACE: &str = "meta.inf";
        let (config, created) = match parse_metadata(content) {
            Ok(metadata) => metadata,
            Err(error) => return self.report(DefectKind::Metadata.at(PLACE, error.to_string())),
        };
        let Some(name) = config.get("name").and_then(Value::as_str) else {
            return self.report(DefectKind::Metadata.at(PLACE, "the stream's name is missing"));
        };
        let name = name.to_owned();
        if !is_valid_name(&name) {
            let detail = format!("`{}` is not a valid stream name", name.escape_default());
            self.report(DefectKind::Metadata.at(PLACE, detail))?;
        }
        self.sum = HashKey::of_stream(&name).sum(content);
        self.stream.get_or_insert_with(|| name.clone());
        (self.visitor)(Item::Stream(StreamMeta {
            name,
            config,
            created,
        }))
    }

    fn check_sum(&mut self, place: &str, is_valid: bool, part: LostPart) -> VisitResult {
        if is_valid || !self.verify {
            return Ok(());
        }
        let detail = "the checksum of meta.inf does not match";
        self.report_loss(DefectKind::MetadataChecksum.at(place, detail), part)
    }

    fn block(&mut self, number: u64, content: &[u8]) -> VisitResult {
        let place = format!("block {number}");
        if self.last_block.is_some_and(|last| last >= number) {
            self.report(DefectKind::SequenceOrder.at(&place, "it follows a later block"))?;
        }
        self.last_block = Some(number);
        (self.visitor)(Item::Block(number))?;
        let Some(stream) = &self.stream else {
            return self.report(DefectKind::Metadata.at(place, "no readable meta.inf precedes it"));
        };
        let key = self.verify.then(|| HashKey::of_block(stream, number));
        if let Some(key) = key.filter(|_| self.resyncs) {
            let (content, defect) = intact_content(content, &place, key);
            match defect {
                Some(defect) if defect.is_unsupported() => {
                    return self.report_unread(defect, UnreadPart::Block);
                }
                Some(defect) => self.report(defect)?,
                None => {}
            }
            let rest = self.intact_records(&content, &place, key)?;
            return if self.is_store || rest.is_empty() {
                Ok(())
            } else {
                self.fragment(rest)
            };
        }
        let content = match compressed::decompress(content, &place) {
            Ok(content) => content,
            Err(defect) if defect.is_unsupported() => {
                return self.report_unread(defect, UnreadPart::Block);
            }
            Err(defect) => return self.report(defect),
        };
        let mut records = Records::new(&content, &place, key);
        for record in records.by_ref() {
            self.record(record, &place)?;
        }
        (self.visitor)(Item::BlockEnd(records.last_hash()))
    }

    /// Reads the intact records of a block. Returns the bytes after the last one.
    fn intact_records<'b>(
        &mut self,
        content: &'b [u8],
        place: &str,
        key: HashKey,
    ) -> Result<&'b [u8], VisitStop> {
        let mut records = IntactRecords::new(content, place, key, self.last);
        for record in records.by_ref() {
            self.record(record, place)?;
        }
        let last_hash = content.last_chunk().copied().unwrap_or_default();
        (self.visitor)(Item::BlockEnd(last_hash))?;
        Ok(&content[records.intact_end()..])
    }

    /// Reads the blocks whose headers a tar has lost. Their hashes show their numbers.
    fn fragment(&mut self, mut rest: &[u8]) -> VisitResult {
        (self.visitor)(Item::Lost(LostPart::Records))?;
        let stream = self.stream.clone().unwrap_or_default();
        while let Some(number) = find_block(rest, &stream, self.last_block) {
            if self.last_block.replace(number) != Some(number) {
                (self.visitor)(Item::Block(number))?;
            }
            let (place, key) = (
                format!("block {number}"),
                HashKey::of_block(&stream, number),
            );
            let next = self.intact_records(rest, &place, key)?;
            if std::mem::replace(&mut rest, next).len() == next.len() {
                break;
            }
        }
        Ok(())
    }

    fn record(&mut self, record: Result<Record<'_>, Defect>, place: &str) -> VisitResult {
        let item = match record {
            Ok(Record::Message(message)) => {
                let (sequence, last) = (message.sequence, self.last.sequence);
                if sequence <= last {
                    let detail = format!("sequence {sequence} follows sequence {last}");
                    let defect = DefectKind::SequenceOrder.at(place, detail);
                    return self.report_loss(defect, LostPart::Records);
                }
                self.last = Stamp::of(&message);
                Item::Message(message)
            }
            Ok(Record::Erased(sequence)) => {
                self.last.sequence = self.last.sequence.max(sequence);
                Item::Erased(sequence)
            }
            Ok(Record::Tombstone(sequence)) => Item::Tombstone(sequence),
            Err(defect) => return self.report_loss(defect, LostPart::Records),
        };
        (self.visitor)(item)
    }

    fn index(&mut self, content: &[u8]) -> VisitResult {
        self.has_index = true;
        match Index::decode_with(content, self.stream.as_deref(), self.resyncs) {
            Ok((_, Some(defect))) if self.resyncs => self.report(defect),
            Ok((index, defect)) => {
                defect.map_or(Ok(()), |defect| self.report(defect))?;
                (self.visitor)(Item::Index(index))
            }
            Err(defect) if defect.is_unsupported() => self.report_unread(defect, UnreadPart::Index),
            Err(defect) => self.report(defect),
        }
    }

    fn consumer_meta(&mut self, name: String, content: &[u8]) -> VisitResult {
        self.finish_consumer()?;
        let place = format!("consumer {name}");
        if !is_valid_name(&name) {
            let detail = format!("`{}` is not a valid consumer name", name.escape_default());
            return self.report(DefectKind::Metadata.at(place, detail));
        }
        let (config, created) = match parse_metadata(content) {
            Ok(metadata) => metadata,
            Err(error) => {
                let defect = DefectKind::Metadata.at(place, format!("meta.inf: {error}"));
                return self.report_loss(defect, LostPart::ConsumerConfig(name));
            }
        };
        let stream = self.stream.as_deref().unwrap_or_default();
        self.consumer = Some(UnfinishedConsumer {
            sum: HashKey::of_consumer(stream, &name).sum(content),
            consumer: Consumer {
                name,
                config,
                created,
                state: ConsumerState::default(),
            },
            has_sum: false,
            has_state: false,
        });
        Ok(self.consumer_memory.add(content.len())?)
    }

    fn unfinished(&mut self, name: &str) -> Result<&mut UnfinishedConsumer, Defect> {
        let current = self.consumer.as_mut();
        current
            .filter(|unfinished| unfinished.consumer.name == name)
            .ok_or_else(|| {
                let detail = "no readable meta.inf precedes its other files";
                DefectKind::Metadata.at(format!("consumer {name}"), detail)
            })
    }

    fn consumer_sum(&mut self, name: &str, content: &[u8]) -> VisitResult {
        let part = LostPart::ConsumerConfig(name.to_owned());
        let unfinished = match self.unfinished(name) {
            Ok(unfinished) => unfinished,
            Err(defect) => return self.report_loss(defect, part),
        };
        unfinished.has_sum = true;
        let is_valid = content == unfinished.sum.as_bytes();
        self.check_sum(&format!("consumer {name}"), is_valid, part)
    }

    fn consumer_state(&mut self, name: &str, content: &[u8]) -> VisitResult {
        let decoded = self.unfinished(name).and_then(|unfinished| {
            unfinished.has_state = true;
            let place = format!("the state of consumer {name}");
            unfinished.consumer.state = consumer_state::decode(content, &place)?;
            Ok(())
        });
        match decoded {
            Ok(()) => Ok(self.consumer_memory.add(content.len())?),
            Err(defect) if defect.is_unsupported() => {
                self.report_unread(defect, UnreadPart::ConsumerState(name.to_owned()))
            }
            Err(defect) => self.report_loss(defect, LostPart::ConsumerState(name.to_owned())),
        }
    }

    fn finish_consumer(&mut self) -> VisitResult {
        let Some(unfinished) = self.consumer.take() else {
            return Ok(());
        };
        let name = &unfinished.consumer.name;
        let place = format!("consumer {name}");
        if !unfinished.has_sum {
            let detail = "its meta.sum is missing, so servers do not restore it";
            self.report_loss(
                DefectKind::Metadata.at(&place, detail),
                LostPart::ConsumerConfig(name.clone()),
            )?;
        }
        if !unfinished.has_state {
            let detail = "its state (o.dat) is missing, so it starts over after a restore";
            self.report_loss(
                DefectKind::NoConsumerState.at(place, detail),
                LostPart::ConsumerState(name.clone()),
            )?;
        }
        (self.visitor)(Item::Consumer(unfinished.consumer))
    }

    fn end(&mut self) -> VisitResult {
        self.finish_consumer()?;
        if self.sum.is_empty() {
            self.report(DefectKind::Metadata.at("the stream", "it has no readable meta.inf"))?;
        } else if !self.has_sum {
            self.report_loss(
                DefectKind::Metadata.at("the stream", "its meta.sum is missing"),
                LostPart::Config,
            )?;
        }
        if !self.has_index {
            let detail = "it is missing, so servers rebuild it from the blocks";
            self.report(DefectKind::NoIndex.at("index.db", detail))?;
        }
        Ok(())
    }
}

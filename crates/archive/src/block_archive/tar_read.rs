//! Reads the files of a tar. The tar may be damaged or malicious, so paths, lengths and its end are checked.
//!
//! A tar consists of blocks of 512 bytes. Each file has a header and padded content. Servers write a PAX header
//! with the time before each file. This reader supports PAX headers and GNU long names, and rejects links and
//! devices. Two blocks of zeros close the tar, and only zeros may follow.

use memchr::memmem;
use tar::{EntryType, Header, PaxExtensions};

use super::super::compression::Decoder;
use super::super::defect::{Defect, DefectKind, Defects};
use super::super::error::Result;
use super::MAX_FILE_BYTES;
use super::files::{BlockFiles, FileName, too_large};

const BLOCK_BYTES: usize = 512;
const MAX_EXTENSION_BYTES: u64 = 1 << 20;
/// Maximum number of invalid headers that are reported. A file of random bytes has one every 512 bytes.
const MAX_REPORTED_HEADERS: usize = 20;
const PLACE: &str = "the tar";
/// The position of `ustar` in a header.
const MAGIC_OFFSET: usize = 257;
/// How many bytes are searched for a header at once.
const SEARCH_BYTES: usize = 1 << 20;
/// The most bytes without a header that are passed on together. Blocks are smaller.
const MAX_FRAGMENT_BYTES: usize = 48 << 20;

pub(crate) struct TarFiles<'a> {
    input: &'a mut Decoder,
    defects: Vec<Defect>,
    invalid_headers: usize,
    /// Whether to search for the next header after damage.
    resyncs: bool,
    /// The number of the last block. An earlier one can only be the content of a message.
    last_block: Option<u64>,
}

/// The fields in the extension headers before a file.
#[derive(Default)]
struct Extension {
    path: Option<Vec<u8>>,
    size: Option<u64>,
}

impl<'a> TarFiles<'a> {
    pub(crate) fn new(input: &'a mut Decoder) -> Self {
        Self {
            input,
            defects: Vec::new(),
            invalid_headers: 0,
            resyncs: false,
            last_block: None,
        }
    }

    /// Reads a damaged tar. Its files can then have lost or gained bytes, and include the files that follow them.
    pub(crate) fn resyncing(input: &'a mut Decoder) -> Self {
        Self {
            resyncs: true,
            ..Self::new(input)
        }
    }

    /// Reads up to the next header that a server can have written, at any position.
    fn read_until_header(&mut self, content: &mut Vec<u8>) -> Result<()> {
        content.clear();
        while content.len() < MAX_FRAGMENT_BYTES {
            let window = self.input.peek(SEARCH_BYTES)?;
            let magics = memmem::find_iter(window, b"ustar");
            let mut starts = magics.filter_map(|at| at.checked_sub(MAGIC_OFFSET));
            let found = starts.find(|start| follows(&window[*start..], self.last_block));
            let is_last = window.len() < SEARCH_BYTES;
            let searched = if is_last {
                window.len()
            } else {
                SEARCH_BYTES - BLOCK_BYTES
            };
            let length = found.unwrap_or(searched);
            content.extend_from_slice(&window[..length]);
            self.input.consume(length);
            if found.is_some() || is_last {
                break;
            }
        }
        Ok(())
    }

    /// Reads the bytes before the next header, unless a header or only zeros follow.
    fn read_fragment(&mut self, content: &mut Vec<u8>) -> Result<bool> {
        loop {
            let next = self.input.peek(BLOCK_BYTES)?;
            if next.is_empty() || header_at(next).is_some() {
                return Ok(false);
            }
            self.read_until_header(content)?;
            if content.iter().any(|byte| *byte != 0) {
                self.report(DefectKind::Entry, "the header of a file is damaged");
                return Ok(true);
            }
            if self.input.fill()?.is_empty() && content.len() >= 2 * BLOCK_BYTES {
                self.input.unread(&[0; 2 * BLOCK_BYTES]);
                return Ok(false);
            }
        }
    }

    /// Reads a file again in which a damaged frame may have moved the following headers. Returns whether it can be used.
    fn read_damaged(&mut self, name: &FileName, content: &mut Vec<u8>, size: u64) -> Result<bool> {
        let size = usize::try_from(size).unwrap_or(usize::MAX);
        self.input.unread(content);
        self.read_until_header(content)?;
        // The other files have checksums.
        let is_usable = !matches!(name, FileName::ConsumerState(_));
        if content.iter().skip(size).all(|byte| *byte == 0) {
            content.truncate(size);
        } else if !matches!(name, FileName::Block(_)) {
            self.input.unread(&content.split_off(size));
        }
        Ok(is_usable)
    }

    /// Reads a file. Returns whether it can be used.
    fn read_file(
        &mut self,
        name: &FileName,
        content: &mut Vec<u8>,
        size: u64,
        place: &str,
    ) -> Result<bool> {
        if let FileName::Block(number) = name {
            self.last_block = Some(*number);
        }
        let start = self.input.position();
        content.clear();
        self.input.read_into(content, size)?;
        if self.input.has_damage_since(start) {
            return self.read_damaged(name, content, size);
        }
        self.read_padding(content.len() as u64, size, place)?;
        Ok(true)
    }

    fn report(&mut self, kind: DefectKind, detail: impl Into<String>) {
        self.add(kind.at(PLACE, detail));
    }

    /// Skips invalid headers and returns the next valid one, or `None` at the end of the tar.
    fn next_header(&mut self) -> Result<Option<Header>> {
        let mut block = Vec::with_capacity(BLOCK_BYTES);
        loop {
            block.clear();
            let read = self.input.read_into(&mut block, BLOCK_BYTES as u64)?;
            if read < BLOCK_BYTES as u64 {
                let detail = if read == 0 {
                    "the closing zeros are missing, so it may be truncated between two files"
                } else {
                    "truncated inside a header"
                };
                self.report(DefectKind::NotClosed, detail);
                return Ok(None);
            }
            if block.iter().all(|byte| *byte == 0) {
                self.close()?;
                return Ok(None);
            }
            let header = Header::from_byte_slice(&block).clone();
            if is_valid(&header, &block) {
                return Ok(Some(header));
            }
            self.invalid_headers += 1;
            if self.invalid_headers <= MAX_REPORTED_HEADERS {
                self.report(DefectKind::Entry, "the checksum of a header does not match");
            }
        }
    }

    /// Checks that another block of zeros follows the first one, and that only zeros follow.
    fn close(&mut self) -> Result<()> {
        let mut zeros = BLOCK_BYTES;
        loop {
            let buffered = self.input.fill()?;
            if buffered.is_empty() {
                break;
            }
            let count = buffered.len();
            if buffered.iter().any(|byte| *byte != 0) {
                self.report(DefectKind::TrailingData, "data follows the closing zeros");
                break;
            }
            zeros += count;
            self.input.consume(count);
        }
        if zeros < 2 * BLOCK_BYTES {
            self.report(DefectKind::NotClosed, "the closing zeros are truncated");
        }
        Ok(())
    }

    fn read_extension(&mut self, header: &Header, size: u64, next: &mut Extension) -> Result<()> {
        let kind = header.entry_type();
        if size > MAX_EXTENSION_BYTES {
            let detail = format!("an extension header of {size} bytes exceeds the limit of 1 MiB");
            self.report(DefectKind::TooLarge, detail);
            return self.skip(size);
        }
        let mut content = Vec::new();
        self.read_content(&mut content, size, "an extension header")?;
        if kind == EntryType::GNULongName {
            while content.last() == Some(&0) {
                content.pop();
            }
            next.path = Some(content);
            return Ok(());
        }
        for record in PaxExtensions::new(&content) {
            match record.map(|record| (record.key_bytes(), record.value_bytes())) {
                Ok((b"path", path)) => next.path = Some(path.to_vec()),
                Ok((b"size", size)) => next.size = String::from_utf8_lossy(size).parse().ok(),
                Ok(_) => {}
                Err(_) => self.report(DefectKind::Entry, "an extension header can't be read"),
            }
        }
        Ok(())
    }

    /// Adds a defect. A small archive can have one in millions of entries.
    fn add(&mut self, defect: Defect) {
        if self.defects.len() < Defects::KEPT {
            self.defects.push(defect);
        }
    }

    fn read_content(&mut self, content: &mut Vec<u8>, size: u64, place: &str) -> Result<()> {
        content.clear();
        let read = self.input.read_into(content, size)?;
        self.read_padding(read, size, place)
    }

    fn read_padding(&mut self, read: u64, size: u64, place: &str) -> Result<()> {
        let padding_length = (BLOCK_BYTES as u64 - size % BLOCK_BYTES as u64) % BLOCK_BYTES as u64;
        let mut padding = Vec::new();
        self.input.read_into(&mut padding, padding_length)?;
        if read < size || (padding.len() as u64) < padding_length {
            let detail = format!("truncated to {read} of {size} bytes");
            self.add(DefectKind::Truncated.at(place, detail));
        } else if padding.iter().any(|byte| *byte != 0) {
            let defect = DefectKind::Entry.at(place, "the padding is not zero");
            self.add(defect);
        }
        Ok(())
    }

    fn skip(&mut self, size: u64) -> Result<()> {
        let padded = size.checked_next_multiple_of(BLOCK_BYTES as u64);
        if self.input.skip(padded.unwrap_or(u64::MAX))? < size {
            self.report(DefectKind::Truncated, "truncated inside a file");
        }
        Ok(())
    }
}

impl BlockFiles for TarFiles<'_> {
    fn next(&mut self, content: &mut Vec<u8>) -> Result<Option<(FileName, String)>> {
        let mut extension = Extension::default();
        loop {
            if self.resyncs && self.read_fragment(content)? {
                return Ok(Some((FileName::Fragment, String::new())));
            }
            let Some(header) = self.next_header()? else {
                return Ok(None);
            };
            let kind = header.entry_type();
            let size = extension.size.or(header.entry_size().ok());
            let size = size.unwrap_or(u64::MAX);
            if matches!(kind, EntryType::XHeader | EntryType::GNULongName) {
                self.read_extension(&header, size, &mut extension)?;
                continue;
            }
            let path = extension
                .path
                .take()
                .unwrap_or_else(|| header.path_bytes().into_owned());
            let path = String::from_utf8_lossy(&path).into_owned();
            let place = format!("`{}`", path.escape_default());
            let is_file = matches!(kind, EntryType::Regular | EntryType::Continuous);
            if size > MAX_FILE_BYTES {
                self.add(too_large(&path));
                self.skip(size)?;
            } else if !is_file {
                let detail = format!("entry of type {kind:?}: servers write only regular files");
                self.add(DefectKind::Entry.at(place, detail));
                self.skip(size)?;
            } else {
                let name = FileName::parse(&path);
                let known = name.as_ref().unwrap_or(&FileName::Other);
                let is_usable = self.read_file(known, content, size, &place)?;
                match name {
                    Ok(name) if is_usable => return Ok(Some((name, path))),
                    Ok(_) => {}
                    Err(detail) => self.add(DefectKind::Entry.at(place, detail)),
                }
            }
            extension = Extension::default();
        }
    }

    fn take_defects(&mut self) -> Vec<Defect> {
        let mut defects = self.input.take_defects();
        defects.append(&mut self.defects);
        defects
    }
}

/// Returns the valid header with which the bytes begin.
fn header_at(bytes: &[u8]) -> Option<&Header> {
    let block = bytes.get(..BLOCK_BYTES)?;
    Some(Header::from_byte_slice(block)).filter(|header| is_valid(header, block))
}

/// Whether the bytes begin with a header that can follow a block in a server's tar.
fn follows(bytes: &[u8], last_block: Option<u64>) -> bool {
    header_at(bytes).is_some_and(|header| {
        let path = String::from_utf8_lossy(&header.path_bytes()).into_owned();
        match FileName::parse(&path) {
            _ if matches!(
                header.entry_type(),
                EntryType::XHeader | EntryType::GNULongName
            ) =>
            {
                true
            }
            Ok(FileName::Block(number)) => last_block < Some(number),
            Ok(FileName::Meta | FileName::MetaSum) => last_block.is_none(),
            Ok(FileName::Other | FileName::Key) | Err(_) => false,
            Ok(_) => true,
        }
    })
}

/// Whether the checksum of a header is valid. It is the sum of all bytes, with spaces in place of the checksum.
fn is_valid(header: &Header, block: &[u8]) -> bool {
    let sum = block.iter().enumerate().map(|(at, byte)| {
        let is_checksum = (148..156).contains(&at);
        u32::from(if is_checksum { b' ' } else { *byte })
    });
    header
        .cksum()
        .is_ok_and(|checksum| checksum == sum.sum::<u32>())
}

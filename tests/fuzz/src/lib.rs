//! Shared code of the fuzz targets that read complete archives.

use lifeboat_archive::internal::{Archive, Level};

/// Scans an archive and reads its messages again.
pub fn read(bytes: Vec<u8>) {
    let archive = Archive::in_memory(bytes);
    let Ok(scan) = archive.scan(Level::Content) else {
        return;
    };
    let mut messages = 0;
    let result = archive.messages(Some(&scan.live), &mut |message| {
        assert!(scan.live.contains(message.sequence));
        messages += 1;
        Ok(())
    });
    // Without damage, all live messages must be readable.
    if scan.defects.first_damage().is_none() {
        result.unwrap();
        assert_eq!(messages, scan.live.len());
    }
}

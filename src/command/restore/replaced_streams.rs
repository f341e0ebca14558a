//! Encrypts the streams that a restore from an encrypted repository has replaced.
//!
//! The rollback and the tally read a replaced stream, so it is encrypted when the restore has ended.

use std::path::PathBuf;

use lifeboat_repository::internal::Recipients;

use crate::command::Failure;
use crate::ui;

/// How replaced streams are left on the disk.
pub(in crate::command) struct ReplacedStreams {
    /// Not set if they stay as they are.
    recipients: Option<Recipients>,
}

impl ReplacedStreams {
    /// Takes the recipients of the first repository that is encrypted.
    pub(in crate::command) async fn for_repositories(
        locations: &[String],
    ) -> Result<Self, Failure> {
        let mut recipients = None;
        for location in locations {
            if recipients.is_none() {
                recipients = Box::pin(Recipients::of_repository(location)).await?;
            }
        }
        Ok(Self { recipients })
    }

    /// Encrypts each directory, and changes its path to that of the encrypted file.
    pub(in crate::command) async fn protect(
        &self,
        directories: Vec<&mut PathBuf>,
    ) -> Result<(), Failure> {
        let Some(recipients) = self.recipients.as_ref().filter(|_| !directories.is_empty()) else {
            return Ok(());
        };
        for directory in directories {
            let (recipients, plain) = (recipients.clone(), directory.clone());
            let encrypting =
                lifeboat_wait::spawn_blocking(move || recipients.encrypt_backup(&plain));
            *directory = encrypting.await?.inspect_err(|_| {
                ui::status("warning: the restore has ended, but replaced streams stay unencrypted");
            })?;
        }
        ui::status(
            "note: replaced streams are encrypted like the repository; to get a backup from such a file, run \
             `mkdir DIR && age --decrypt -i KEY_FILE FILE.tar.age | tar x -C DIR`",
        );
        Ok(())
    }
}

//! The methods and variants that the types of this crate had in release 1b3dcf3.

use std::path::Path;

use crate::model::{ConsumerPosition, NameFilter, Retention};
use crate::offline::{
    AccountFiles, AccountRecord, BackupFiles, MessageFilter, OfflineError, SaveReason,
};
use crate::{
    Archive, ArchiveError, ArchiveFormat, BackupLayout, Consumer, Defect, DefectKind, Level,
    Message, ReadCallback, Result, Scan, Severity,
};

/// Defines methods that call their replacement, and constants for variants without fields.
#[doc(hidden)]
#[macro_export]
macro_rules! renamed {
    ($type:ty: $($old:ident => $new:ident($($name:ident: $argument:ty),*) -> $result:ty;)*) => {
        #[doc(hidden)]
        impl $type {$(
            #[deprecated = concat!("use `", stringify!($new), "`")]
            pub fn $old($($name: $argument),*) -> $result {
                Self::$new($($name),*)
            }
        )*}
    };
    ($type:ty: $($old:ident => $new:ident),*) => {
        #[doc(hidden)]
        #[expect(non_upper_case_globals, reason = "they were variants")]
        impl $type {$(
            #[deprecated = concat!("use `", stringify!($new), "`")]
            pub const $old: Self = Self::$new;
        )*}
    };
}

renamed! { ArchiveFormat: Tar => Block }

renamed! { DefectKind:
    AbsentBlock => MissingBlock, AfterTheEnd => TrailingData, ConsumerLater => ConsumerSavedLater,
    CutOff => Truncated, IndexDiffers => IndexMismatch, OddHeaders => MalformedHeaders,
    OddSubject => InvalidSubject, OutsideTheStream => SequenceOutOfRange, SubjectsDiffer => SubjectMismatch
}

renamed! { SaveReason: LeftOut => NotInArchive, RolledBack => ResetToAckFloor }

renamed! { Severity: Lack => Missing, Remark => Note }

renamed! { AccountFiles:
    at => open(path: &Path) -> Result<Self, OfflineError>;
}

renamed! { AccountRecord:
    lacks => missing(self: &Self) -> Vec<String>;
}

renamed! { Archive:
    form => format(self: &Self) -> Result<ArchiveFormat>;
    settle => complete_scan(self: &Self, scan: &mut Scan) -> Result<()>;
    survey => scan(self: &Self, level: Level) -> Result<Scan>;
    telling => with_read_callback(self: &Self, on_read: Option<&ReadCallback>) -> Self;
}

renamed! { ArchiveError:
    is_ours => is_inconclusive(self: &Self) -> bool;
}

renamed! { BackupFiles:
    at => open(path: &Path) -> Result<Self, OfflineError>;
}

renamed! { BackupLayout:
    forms => formats(self: &Self) -> Vec<ArchiveFormat>;
}

renamed! { Consumer:
    set_back => reset_to_end(self: &mut Self, last_sequence: u64) -> ();
}

renamed! { ConsumerPosition:
    owes => must_deliver(self: &Self, sequence: u64) -> bool;
}

renamed! { MessageFilter:
    takes => matches(self: &Self, message: &Message<'_>) -> bool;
}

renamed! { NameFilter:
    chooses => matches(self: &Self, name: &str) -> bool;
    chooses_none_of => no_match_message(self: &Self, names: &[impl AsRef<str>]) -> String;
    is_choosy => has_patterns(self: &Self) -> bool;
    meant => did_you_mean(self: &Self, names: &[impl AsRef<str>]) -> String;
}

renamed! { Retention:
    drops => removes_messages(self: &Self) -> bool;
}

#[doc(hidden)]
impl Defect {
    #[deprecated = "use `DefectKind::at`"]
    pub fn new(kind: DefectKind, place: impl Into<String>, text: impl Into<String>) -> Self {
        kind.at(place, text)
    }
}

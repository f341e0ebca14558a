//! What the planner can advise. `wording` turns each measure into steps.

use lifeboat_engine::internal::copies::StreamKey;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Measure {
    /// Bring a server back, or declare it lost.
    Check(String),
    /// Find out whether a silent server has its disk, without starting it.
    CheckDisk(String),
    Start(String),
    Fence(String),
    Stop(String),
    Restart(String),
    MakeRoom(String),
    RaiseAccountLimits,
    RaiseStreamLimits(Vec<StreamKey>),
    RepairAccounts,
    /// Push the JWTs that only a backup has, or has in a newer version.
    UpdateJwts,
    StopClients(Vec<StreamKey>),
    Copy(String),
    /// Turn copies of disks into backups for the next triage, which restores what the repair has lost.
    SaveDisks(Vec<String>),
    /// The same for some streams of the disks that hold them.
    SaveReplicas(Vec<StreamKey>),
    /// The same through the running servers.
    BackUp(Vec<StreamKey>),
    /// Name the streams in memory that are at risk, and that no backup can save now.
    WarnOfMemory(Vec<StreamKey>),
    LowerQuorum,
    Remove(String),
    /// Start the servers that streams lack, with new names.
    AddServers,
    /// Start an empty server under the name of a lost one.
    Replace(String),
    Rebuild,
    Salvage(Vec<StreamKey>),
    RestoreSalvages,
    /// Run the recovery, which repairs all damaged streams.
    Repair(Vec<StreamKey>),
    /// Move the files of a stream out of the store of a stopped server.
    MoveReplica(String, StreamKey),
    FindBackups(Vec<StreamKey>),
    FindStreams,
    FollowLines(Vec<StreamKey>),
    /// Nothing of the `remedy` happens unless the user answers yes.
    Decide {
        question: Question,
        streams: Vec<StreamKey>,
        remedy: Vec<Measure>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Question {
    LostMessages,
    RepeatedWork,
    DamagedReplica,
    NoBackup,
    Oddity,
    StuckStreams,
    StuckServers,
    NoMetaLeader,
}

//! Finds the problem that the next plan has to solve.

use super::outage::ServerState::{Full, JetstreamOff, Lost, Silent, Slow, Working};
use super::outage::{GroupState, MetaState, Outage, StreamState};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Problem {
    AbsentServers,
    UnusableAccounts,
    IrremovableServers,
    LostServers,
    /// A restore could place a stream on a full server, so it waits for the next plan.
    FullServers,
    NoMetaLeader,
    FullAccounts,
    /// Neither the servers nor the backups have a stream.
    NoStreams,
    /// The servers work. Streams may have problems.
    None,
}

impl Problem {
    pub(crate) fn of(outage: &Outage) -> Self {
        let has_lost_server = outage.has_server(&[Lost]);
        let table = [
            (
                Self::AbsentServers,
                outage.has_server(&[Silent, Slow, JetstreamOff]),
            ),
            (Self::UnusableAccounts, outage.has_unusable_account),
            (
                Self::IrremovableServers,
                has_lost_server && !can_remove_servers(outage),
            ),
            (Self::LostServers, has_lost_server),
            (Self::FullServers, outage.has_server(&[Full])),
            (Self::NoMetaLeader, outage.meta != MetaState::Led),
            (Self::FullAccounts, !outage.full_accounts.is_empty()),
            (Self::NoStreams, outage.streams.is_empty()),
        ];
        let first = table.into_iter().find(|(_, applies)| *applies);
        first.map_or(Self::None, |(problem, _)| problem)
    }
}

/// Whether the removal of lost servers works, and loses nothing that their replacement would keep.
fn can_remove_servers(outage: &Outage) -> bool {
    // Streams do not move to another region, and empty servers can't lower a quorum.
    if outage.has_silent_region || !outage.has_server(&[Working, Full]) {
        return false;
    }
    // Before 2.15, a removal needs every quorum, and resets the single consumers of a stream on the other servers.
    // A server that joins after it may never get its replicas.
    let is_harmed = |stream: &StreamState| match stream.group {
        GroupState::Complete => stream.lacks_servers,
        GroupState::Reduced => stream.lacks_servers || stream.has_single_consumer,
        GroupState::NoQuorum => true,
    };
    outage.can_lower_quorums
        || (outage.meta != MetaState::NoQuorum && !outage.streams.values().any(is_harmed))
}

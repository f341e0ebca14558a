//! Finds the user of a local TCP socket, in the tables of Linux. Other systems have none.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, SocketAddr};

/// Sockets for IPv6 also connect to IPv4 addresses, as those of Java do.
const TABLES: [&str; 2] = ["/proc/net/tcp", "/proc/net/tcp6"];
/// A table can leave out a socket if others change while it is read.
const ATTEMPTS: usize = 5;
const ESTABLISHED: &str = "01";

/// Whether the socket with this local and remote address is known to belong to this user, or to root.
pub(super) async fn is_own_socket(socket: Option<(SocketAddr, SocketAddr)>) -> bool {
    let Some(socket) = socket else { return false };
    let owner = lifeboat_wait::spawn_blocking(move || {
        let mut tables = TABLES.iter().cycle().take(ATTEMPTS * TABLES.len());
        tables.find_map(|path| owner_in(BufReader::new(File::open(path).ok()?), socket))
    });
    let trusted = [0, rustix::process::geteuid().as_raw()];
    matches!(owner.await, Ok(Some(owner)) if trusted.contains(&owner))
}

fn owner_in(table: impl BufRead, socket: (SocketAddr, SocketAddr)) -> Option<u32> {
    table.lines().map_while(Result::ok).find_map(|line| {
        let columns: Vec<_> = line.split_whitespace().collect();
        let [_, local, remote, state, _, _, _, user, _, inode, ..] = columns[..] else {
            return None;
        };
        // A socket that its process has closed is listed as one of root.
        let is_open = state == ESTABLISHED && inode != "0";
        (is_open && (address(local)?, address(remote)?) == socket).then(|| user.parse().ok())?
    })
}

/// Parses an address such as `0100007F:1F90`. Each 32 bits of the host are in the byte order of the machine.
fn address(text: &str) -> Option<SocketAddr> {
    let (host, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..host.len()).step_by(8) {
        let word = u32::from_str_radix(host.get(start..start + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    let host = match <[u8; 4]>::try_from(bytes) {
        Ok(bytes) => IpAddr::from(bytes),
        Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    Some(SocketAddr::new(host, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_endian = "little")]
    fn only_an_open_socket_has_an_owner() {
        let table = "sl local_address rem_address st tx_queue rx_queue tr tm->when retrnsmt uid timeout inode\n\
            0: 0100007F:0009 0100007F:0001 01 0:0 0:0 0 500 0 70\n\
            1: 0100007F:0001 0100007F:0009 01 0:0 0:0 0 501 0 71\n\
            2: 0100007F:0002 0100007F:0009 05 0:0 0:0 0 0 0 0\n\
            3: 0000000000000000FFFF00000100007F:0003 0000000000000000FFFF00000100007F:0009 01 0:0 0:0 0 503 0 73\n";
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let owners = [1, 2, 3, 4].map(|port| owner_in(table.as_bytes(), (at(port), at(9))));
        assert_eq!(owners, [Some(501), None, Some(503), None]);
    }
}

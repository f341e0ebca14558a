//! Finds an order of streams that spreads them evenly over a cluster.
//!
//! A client can't choose the servers of a stream: the meta leader takes the emptiest ones. On three servers of 20 GiB,
//! streams of 10, 10, 15 and 15 GiB do not fit in this order, but they do in reverse. Any distribution of streams with
//! one replica is reached or beaten by some order.

use std::cmp::Reverse;

/// How many placements of a stream the search simulates, at most.
const SEARCH_STEPS: usize = 200_000;

/// What a stream takes on each of its servers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Load {
    pub(super) replicas: usize,
    pub(super) bytes: u64,
}

/// Returns the indexes of the streams in the best order that was found.
pub(super) fn placement_order(loads: &[Load], servers: usize) -> Vec<usize> {
    let mut order = Vec::from_iter(0..loads.len());
    order.sort_by_key(|index| Reverse(loads[*index].bytes));
    let mut lowest = fullest_server(loads, &order, servers);
    // A dry run and the restore have to find the same order.
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..SEARCH_STEPS.checked_div(loads.len()).unwrap_or(0) {
        let mut changed = order.clone();
        for _ in 0..random.usize(1..=3) {
            changed.swap(random.usize(..loads.len()), random.usize(..loads.len()));
        }
        let fullest = fullest_server(loads, &changed, servers);
        if fullest < lowest {
            (order, lowest) = (changed, fullest);
        }
    }
    order
}

/// Places the streams as the meta leader does, and returns the bytes of the fullest server.
fn fullest_server(loads: &[Load], order: &[usize], servers: usize) -> u64 {
    let mut taken = vec![0_u64; servers];
    for load in order.iter().map(|index| loads[*index]) {
        taken.sort_unstable();
        for server in taken.iter_mut().take(load.replicas) {
            *server = server.saturating_add(load.bytes);
        }
    }
    taken.into_iter().max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fullest(sizes: &[u64]) -> u64 {
        let loads = sizes.iter().map(|&bytes| Load { replicas: 1, bytes });
        let loads = Vec::from_iter(loads);
        fullest_server(&loads, &placement_order(&loads, 3), 3)
    }

    #[test]
    fn finds_an_order_in_which_all_streams_fit() {
        assert_eq!(fullest(&[]), 0);
        assert_eq!(fullest(&[10, 10, 15, 15]), 20);
        // The largest first would put 23 on one server.
        assert_eq!(fullest(&[10, 10, 7, 7, 6, 12, 8]), 20);
    }
}

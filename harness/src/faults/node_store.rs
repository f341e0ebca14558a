//! Wipes, copies and replaces the store of a node.

use std::path::Path;

#[cfg(doc)]
use crate::error::Error;
use crate::error::Result;
use crate::node::Node;
use crate::node_state::NodeState;
use crate::runtime::store_area::StoreArea;

impl Node<'_> {
    /// Wipes the store of a stopped node, as if its disk was lost.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] unless the node is stopped.
    pub async fn wipe(&self) -> Result<()> {
        self.wipe_area(&StoreArea::All).await
    }

    /// Wipes a part of the store of a stopped node.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] unless the node is stopped.
    pub async fn wipe_area(&self, area: &StoreArea) -> Result<()> {
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("wipe", &[NodeState::Stopped])?;
        let area = &area.in_cluster(&self.topology.settings);
        self.topology.host()?.wipe(key, area).await
    }

    /// Copies a part of the store to a local directory. Returns `false` if the part does not exist.
    ///
    /// The copy of a paused node is what a crash at this moment would leave on disk.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] if the node is running: the copy would be inconsistent.
    pub async fn copy_store(&self, area: &StoreArea, to: &Path) -> Result<bool> {
        let states = [NodeState::Stopped, NodeState::Paused];
        let key = self.expect("copy the store of", &states)?;
        let area = &area.in_cluster(&self.topology.settings);
        self.topology.host()?.copy_store(key, area, to).await
    }

    /// Like [`Node::copy_store`], for a stopped node that no longer needs this part. It is moved if that is possible.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] unless the node is stopped.
    pub async fn take_store(&self, area: &StoreArea, to: &Path) -> Result<bool> {
        let key = self.expect("take the store of", &[NodeState::Stopped])?;
        let area = &area.in_cluster(&self.topology.settings);
        self.topology.host()?.take_store(key, area, to).await
    }

    /// Replaces a part of the store of a stopped node with the content of a local directory. Use it to corrupt a
    /// store, or to roll it back to an earlier copy.
    ///
    /// # Errors
    /// [`Error::IllegalTransition`] unless the node is stopped; [`Error::Io`] if the directory does not exist.
    pub async fn replace_store(&self, area: &StoreArea, from: &Path) -> Result<()> {
        let _guard = self.topology.lock_operations().await;
        let key = self.expect("replace the store of", &[NodeState::Stopped])?;
        let area = &area.in_cluster(&self.topology.settings);
        self.topology.host()?.replace_store(key, area, from).await
    }
}

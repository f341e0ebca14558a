//! The methods that test a service: a standard fault, and what the service has accepted and processed.

use super::error::{ErrorKind, Result};
use super::running::RunningDrill;
use crate::drill::LabCommand;
use crate::environment::Report;
use lifeboat_spec::internal::Fault;

/// An item is the exact payload of a message, or an ID that its payload or its headers contain. Repeated calls add items.
impl RunningDrill {
    /// Lets a fault hit the [clients](Self::client) while `work` runs, and waits until the cluster has recovered. The drill
    /// is inconclusive if the fault meets no traffic.
    ///
    /// # Errors
    /// If the cluster does not recover.
    pub async fn during<T>(&mut self, fault: Fault, work: impl Future<Output = T>) -> Result<T> {
        self.begin_fault(&fault).await?;
        let output = work.await;
        self.end_fault().await?;
        Ok(output)
    }

    /// Reports the messages that the service has accepted from its callers. The others need not be stored.
    ///
    /// # Errors
    /// If the drill has ended, or has no [`expect_delivery`](crate::DrillBuilder::expect_delivery).
    pub async fn accepted(&mut self, items: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Result {
        self.report(Report::Accepted(to_bytes(items))).await
    }

    /// Reports the work that the service has done, with an item for each time.
    ///
    /// # Errors
    /// As [`Self::accepted`].
    pub async fn processed(&mut self, items: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Result {
        self.report(Report::Processed {
            consumer: None,
            items: to_bytes(items),
        })
        .await
    }

    /// Like [`Self::processed`], for one of several consumers.
    ///
    /// # Errors
    /// As [`Self::accepted`].
    pub async fn processed_by(
        &mut self,
        consumer: &str,
        items: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result {
        self.report(Report::Processed {
            consumer: Some(consumer.to_owned()),
            items: to_bytes(items),
        })
        .await
    }

    async fn report(&self, report: Report) -> Result {
        let scenario = self
            .lab_state()
            .recorder
            .scenario()
            .map_err(ErrorKind::Other.wrap())?;
        if !scenario.setup.checks_delivery {
            return Err(ErrorKind::Invalid.error(
                "`accepted` and `processed` would not change the result; set `delivery` in `expect` to `at-least-once` or `exactly-once`",
            ));
        }
        self.request(|recorded| LabCommand::Report { report, recorded })
            .await
    }
}

fn to_bytes(items: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<Vec<u8>> {
    items
        .into_iter()
        .map(|item| item.as_ref().to_vec())
        .collect()
}

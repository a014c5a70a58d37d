//! The steps of a restore into a cluster, in their order.

use std::time::Duration;

use backup::{fence, restore::Restorer, table::RestoreTarget};
use client::{Client, Error};

use super::{
    RestoreEnd, RestoreRun,
    confirm::{Replacements, must_ask},
};
use crate::terminal::backup_progress::on_terminal;

impl RestoreRun<'_> {
    /// Restores into the cluster, after asking the user if that is needed. A dry run only lists the changes.
    pub(super) async fn write_to_cluster(
        &mut self,
        client: &Client,
        room_timeout: Duration,
    ) -> Result<RestoreEnd, Error> {
        let mut restorer = Restorer {
            client,
            repository: self.plan.repository.clone(),
            manifest: &self.plan.manifest,
            prefix: self.prefix,
            overwrite: self.overwrite,
            evicts_newer: self.args.evict_newer,
            dry_run: self.args.dry_run,
            room_timeout,
            progress: on_terminal(self.console, &self.bar),
        };

        if self.args.dry_run {
            restorer.buckets(&mut self.tally()).await?;
            restorer.preview(&mut self.tally()).await?;
            return Ok(RestoreEnd::Finished);
        }

        if must_ask(self.args) {
            let mut replacements = Replacements::below(self.prefix);
            restorer.preview(&mut replacements).await?;
            if !replacements.confirm().await? {
                return Ok(RestoreEnd::Declined);
            }
        }

        self.begin_writing();
        restorer.progress = on_terminal(self.console, &self.bar);
        self.write_all(&restorer).await?;
        Ok(RestoreEnd::Finished)
    }

    /// Restores the keys and all other records of the backup. The order matters.
    async fn write_all(&mut self, restorer: &Restorer<'_>) -> Result<(), Error> {
        let plan = self.plan;
        let target = RestoreTarget {
            client: restorer.client,
            origin: &plan.manifest.cluster_id,
            known_until: &plan.known_until,
            overwrite: self.overwrite,
            progress: &*restorer.progress,
        };

        restorer.buckets(&mut self.tally()).await?;
        self.is_other_cluster = !target.is_same_cluster();
        plan.cors.restore(&target).await?;

        // Logins come before the keys, which a revoked login must not read.
        plan.logins.restore(&target).await?;
        // So do the fencing numbers: a program that finds its data again may take a lock at once.
        fence::raise(&plan.manifest, &target).await?;

        if self.args.access_keys {
            self.access_keys = plan.access_keys.restore(&target).await?;
        }
        if self.is_other_cluster && self.access_keys > 0 {
            target.progress.warn(&format!(
                "access keys: revocations and rotations after {} are unknown: see `rusty-kv key list`, and repeat them",
                plan.known_until
            ));
        }

        restorer.keys(&mut self.tally()).await?;
        self.bar.clear();

        self.cameras = plan.cameras.restore(&target).await?;
        // Receivers are restored only on request: the heartbeats of a trial restore would hide the death of
        // the real cluster.
        if self.args.access_keys {
            self.receivers = plan.receivers.restore(&target).await?;
        }
        Ok(())
    }
}

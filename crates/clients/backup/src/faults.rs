//! Finds damage to a directory's *bookkeeping*, which is its retention policy and its manifests.
//!
//! While there is such a fault, nobody knows which files have to stay, so nothing is pruned. One command ends
//! all faults: its `--keep` confirms a recovered policy, and its `--release` gives up a backup.

use std::collections::BTreeSet;

use transfer::{escape::escape, quote::quote};

use crate::{catalog::Catalog, policy_file::POLICY_FILE, repository::Repository, retention::Policy};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Faults {
    /// One sentence for each file that is damaged or missing.
    pub descriptions: Vec<String>,
    /// The arguments of the command that ends the faults, quoted for a shell.
    repair_arguments: String,
    /// Whether the user has to fill in the number of backups to keep.
    is_keep_unknown: bool,
    /// Whether the command deletes backups.
    releases_backups: bool,
}

impl Faults {
    /// Returns the faults; `None` if there are none. A missing manifest counts only if it is of this cluster,
    /// because users delete those of other clusters by hand. Without a cluster, all count.
    pub fn find(
        repository: &Repository,
        catalog: &Catalog,
        policy: &Policy,
        cluster_id: Option<&str>,
    ) -> Option<Faults> {
        let mut descriptions = Vec::new();
        let mut arguments = vec![repository.quoted()];

        // The command makes a backup, which must not bring all keys into a directory that is meant for some.
        let prefixes = catalog.backups.iter().chain(&policy.inventory).map(|backup| &backup.prefix[..]);
        let prefix = prefixes.min().unwrap_or_default();
        if !prefix.is_empty() {
            arguments.push(format!("--prefix {}", quote(&escape(prefix))));
        }

        let keep = policy.keep_for(prefix);
        if policy.is_recovered {
            let path = repository.dir().join(POLICY_FILE);
            descriptions.push(format!("{} is damaged or missing", path.display()));
            arguments.push(format!("--keep {}", keep.map_or("N".into(), |keep| keep.to_string())));
        }

        let damaged = catalog.damaged.iter().map(|(name, why)| (name, why.as_str()));
        let missing = catalog
            .missing(policy)
            .filter(|backup| cluster_id.is_none_or(|id| id == backup.cluster_id))
            .map(|backup| (&backup.name, "it is missing"));
        let mut numbers = BTreeSet::new();
        for (name, why) in damaged.chain(missing) {
            let path = repository.manifest_path(name);
            let protected = if policy.protects(name) {
                "; this backup is protected, and may have the only copy of lost files"
            } else {
                ""
            };
            descriptions.push(format!("{} cannot be used: {why}{protected}", path.display()));
            numbers.insert(name.number);
        }
        arguments.extend(numbers.iter().map(|number| format!("--release {number}")));

        (!descriptions.is_empty()).then(|| Faults {
            descriptions,
            repair_arguments: arguments.join(" "),
            is_keep_unknown: policy.is_recovered && keep.is_none(),
            releases_backups: !numbers.is_empty(),
        })
    }

    /// Says how to end the faults. `program` is how the user runs `rusty-kv`.
    pub fn advice(&self, program: &str) -> String {
        let mut advice = format!(
            "no backup is deleted meanwhile; check the disk and its cable, and to go on without what is \
             damaged, run `{program} backup {}`",
            self.repair_arguments
        );
        if self.is_keep_unknown {
            advice += ". N is how many backups to keep";
        }
        if self.releases_backups {
            advice += ". --release deletes that backup's data for good; if you have a copy of its file, put \
                       that back instead";
        }
        advice
    }
}

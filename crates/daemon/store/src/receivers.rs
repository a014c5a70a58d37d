//! The receivers of notifications. Their URLs may contain secrets, so only administrators see or change them.

use node::engine::requests::fate_unknown;
use replica::{
    Operation,
    state::{self, NotifyChange, Receiver, ReceiverSettings},
};

use crate::{Error, Handle, Result, error::has_changed, now};

impl Handle {
    pub async fn receivers(&self) -> Result<Vec<Receiver>> {
        self.principal().check_admin()?;
        self.view(|view| Ok(state::receivers(view.state)?)).await
    }

    /// Adds a receiver, or changes the one that has this URL. Returns it, and whether it existed.
    pub async fn add_receiver(&self, settings: ReceiverSettings) -> Result<(Receiver, bool)> {
        let url = settings.url.clone();
        let find = |all: Vec<Receiver>| all.into_iter().find(|receiver| receiver.settings.url == url);
        let existed = find(self.receivers().await?).is_some();

        has_changed(self.commit(Operation::Notify(NotifyChange::Add { settings, at: now() }), None).await?)?;
        // The entry has taken effect, so a failed read must not be reported as "not executed".
        let added = self.receivers().await.ok().and_then(find);
        Ok((added.ok_or_else(|| Error::Node(fate_unknown()))?, existed))
    }

    /// Removes a receiver. Returns false if there is no such receiver.
    pub async fn remove_receiver(&self, id: u64) -> Result<bool> {
        self.principal().check_admin()?;
        has_changed(self.commit(Operation::Notify(NotifyChange::Remove { id }), None).await?)
    }
}

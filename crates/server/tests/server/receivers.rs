//! Receivers of notifications on a running cluster.

use node::caller::{Caller, Proven};
use replica::state::{ReceiverFormat, ReceiverSettings};
use store::Error;
use trust::{Grant, Role};

use crate::cluster::{Cluster, retry};

#[tokio::test]
async fn only_administrators_see_and_change_receivers() {
    let cluster = Cluster::start().await;
    // Nothing is sent within an hour.
    let settings =
        ReceiverSettings { url: "http://127.0.0.1:1/".into(), format: ReceiverFormat::Json, after_s: 3_600 };
    let (leader, followers) = cluster.roles().await;
    let (added, _) =
        retry(async || cluster.admin(followers[0]).add_receiver(settings.clone()).await).await.unwrap();

    let grant = Grant { role: Role::Write, prefix: "".into() };
    let user = cluster.store(leader).handle(Caller { remote: None, proven: Proven::Client { id: 1, grant } });
    assert!(matches!(user.receivers().await, Err(Error::Denied(_))));
    assert!(matches!(user.add_receiver(settings).await, Err(Error::Denied(_))));
    assert!(matches!(user.remove_receiver(added.id).await, Err(Error::Denied(_))));
    assert_eq!(retry(async || cluster.admin(followers[1]).receivers().await).await.unwrap(), [added]);
}

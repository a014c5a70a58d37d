//! Cameras on a running cluster: retries and permissions.

use node::access::security::caller::{Caller, ProvenIdentity};
use rules::SILENT_AFTER_OFF_S;
use store::{CameraName, Error, NewCamera};
use trust::{Grant, Role};

use crate::cluster::{Cluster, retry};

fn new_camera(name: &str, key_id: &str, request: u64) -> NewCamera {
    NewCamera {
        name: CameraName::new(name).unwrap(),
        key_id: key_id.into(),
        secret: format!("secret of {key_id}"),
        silent_after_s: None,
        request: Some(request),
    }
}

#[tokio::test]
async fn retried_add_returns_the_first_key() {
    let cluster = Cluster::start().await;
    let add = async |at, key_id, request| {
        retry(async || cluster.admin(at).add_camera(new_camera("front", key_id, request)).await)
            .await
            .unwrap()
    };

    let (first, again) = (add(0, "RK1", 7).await.unwrap(), add(1, "RK2", 7).await.unwrap());
    assert_eq!(again.key, first.key);
    assert!(again.is_bucket_new && !again.is_adopted);
    assert!(add(2, "RK3", 8).await.is_none(), "another request finds the name taken");
    assert_eq!(retry(async || cluster.admin(2).access_keys().await).await.unwrap(), [first.key]);
}

#[tokio::test]
async fn other_users_only_list_the_cameras_they_may_read() {
    let cluster = Cluster::start().await;
    for name in ["front", "yard"] {
        retry(async || cluster.admin(0).add_camera(new_camera(name, name, 1)).await).await.unwrap().unwrap();
    }
    cluster.write(0, "cams/front/2026/12/20/1.jpg", b"picture").await.unwrap();
    let grant = Grant { role: Role::Write, prefix: "cams/front/".into() };
    let user =
        cluster.store(1).handle(Caller { remote: None, proven: ProvenIdentity::Client { id: 1, grant } });

    let listed = retry(async || user.cameras().await).await.unwrap();
    let [front] = &listed[..] else { panic!("{} cameras are listed", listed.len()) };
    assert_eq!((&front.camera.name[..], &front.camera.key_id[..], front.has_key), ("front", "", true));
    assert_eq!((front.summary.files, front.summary.bytes), (1, 7));

    let name = CameraName::new("front").unwrap();
    assert!(matches!(user.remove_camera(name).await, Err(Error::Denied(_))));
    assert!(matches!(user.set_camera(CameraName::new("front").unwrap(), None).await, Err(Error::Denied(_))));
    assert!(matches!(user.add_camera(new_camera("front", "RK9", 1)).await, Err(Error::Denied(_))));
    assert!(matches!(user.restore_camera(front.camera.clone()).await, Err(Error::Denied(_))));
}

#[tokio::test]
async fn silence_limit_changes_without_a_new_key() {
    let cluster = Cluster::start().await;
    let added = retry(async || cluster.admin(0).add_camera(new_camera("front", "RK1", 1)).await)
        .await
        .unwrap()
        .unwrap();
    let set = async |name, seconds| {
        retry(async || cluster.admin(1).set_camera(CameraName::new(name).unwrap(), seconds).await)
            .await
            .unwrap()
    };

    for (seconds, limit_s) in
        [(Some(600), Some(600)), (Some(SILENT_AFTER_OFF_S), None), (None, Some(3 * 86_400))]
    {
        assert!(set("front", seconds).await);
        let listed = retry(async || cluster.admin(2).cameras().await).await.unwrap();
        assert_eq!(listed[0].silence_limit_s, limit_s);
    }

    assert!(!set("yard", None).await);
    assert_eq!(retry(async || cluster.admin(2).access_keys().await).await.unwrap(), [added.key]);
}

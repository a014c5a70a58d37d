//! A download URL can set headers of its response.

use e2e::{Cluster, Discovery};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_file_name_may_have_an_accent_but_no_line_break() {
    let cluster = Cluster::new("header-overrides", 1, Discovery::Alone).serving_http().formed().await;
    cluster.bucket("box").await;
    let endpoint = cluster.endpoints(&cluster.access_key("app", &[]).await).remove(0);
    endpoint.put("box/1.jpg", "picture").await.unwrap().expect("200");
    let download = async |disposition: &str| {
        let request = endpoint.request("GET", "box/1.jpg").query("response-content-disposition", disposition);
        request.signed(&endpoint.key).send().await.unwrap()
    };

    let disposition = "attachment; filename=\"Küche.jpg\"";
    assert_eq!(download(disposition).await.expect("200").header("content-disposition"), Some(disposition));
    assert_eq!(download("attachment\r\nset-cookie: a=b").await.status, 400);
}

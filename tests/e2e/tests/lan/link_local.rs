//! A board's link-local IPv6 address, which it has even where no router hands out addresses.

use std::fs;
use std::net::IpAddr;

use discovery::Scope;
use e2e::web::Program;
use e2e::{Cluster, on_lan};

const ADDRESS: &str = "fe80::11";

#[test]
#[ignore = "end-to-end"]
fn discovery_and_the_certificate_have_the_address() {
    on_lan(1, async |lan| {
        let network = &lan.boards[0].network;
        network.ip(&format!("addr add {ADDRESS}/64 dev eth0 nodad\n")).unwrap();
        assert!(network.run(|| Scope::Lan.addresses()).contains(&ADDRESS.parse::<IpAddr>().unwrap()));

        let mut cluster = Cluster::on_lan("lan-link-local", &lan.boards);
        cluster.close(1).await;
        fs::write(cluster.path().join("ca.pem"), cluster.command(&["ca", "export"]).stdout).unwrap();

        // curl connects by IPv4, and verifies the certificate for the address in the URL.
        let connect_to = format!("::{}", cluster.nodes[0].http_address());
        let curl = |address: &str| {
            let url = format!("https://[{address}]/");
            Program::at("curl", cluster.path()).run(&[
                "-sS",
                "--cacert",
                "ca.pem",
                "--connect-to",
                &connect_to,
                &url,
            ])
        };
        curl(ADDRESS).assert_success();
        assert!(curl("fe80::12").err.contains("curl: (60)"));
    });
}

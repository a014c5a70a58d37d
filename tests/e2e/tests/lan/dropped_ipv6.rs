//! A board's name has addresses of both IP versions, and its firewall drops IPv6.

use std::fs;

use e2e::web::Program;
use e2e::{Cluster, binary, on_lan};

#[test]
#[ignore = "end-to-end"]
fn closed_cluster_is_reached_by_name() {
    on_lan(1, async |lan| {
        let mut cluster = Cluster::on_lan("lan-dropped-ipv6", &lan.boards);
        cluster.close(1).await;
        cluster.cli(&["set", "greeting", "hello"], 0);

        // Nobody has this MAC address, so packets vanish without an error.
        let black_hole = "addr add 2001:db8::20/64 dev eth0 nodad\n\
                          neigh add 2001:db8::11 lladdr 02:00:00:00:ff:11 dev eth0\n";
        lan.client.network.ip(black_hole).unwrap();

        let hosts = format!("2001:db8::11 pi1.test\n{} pi1.test\n", lan.boards[0].address);
        fs::write(cluster.path().join("hosts"), hosts).unwrap();
        let run = |command: &[&str]| {
            let with_hosts = ["--mount", "sh", "-c", "mount --bind hosts /etc/hosts && exec \"$@\"", "sh"];
            Program::at("unshare", cluster.path()).run(&[&with_hosts[..], command].concat())
        };
        assert!(run(&["getent", "ahosts", "pi1.test"]).out.starts_with("2001:"), "IPv6 is preferred");

        let client = binary("client").display().to_string();
        let address = format!("pi1.test:{}", cluster.nodes[0].port);
        let found = run(&[&client, "--addr", &address, "get", "greeting"]).assert_success();
        assert_eq!(found.out.trim(), "hello");
    });
}

//! docs/curl.md: a sensor, a lamp and a claim.

use e2e::{eventually, in_sandbox};
use serde_json::Value;

use super::page::Page;
use super::terminal::Terminal;

#[test]
#[ignore = "end-to-end"]
fn a_sensor_a_lamp_and_a_claim() {
    in_sandbox(async || {
        let cluster = super::cluster("manual-curl", 1).await;
        let page = Page::read("curl.md");
        let mut board = Terminal::on_board(&page, &cluster.nodes[0]);
        board.follow("bucket create");
        let key: Value =
            serde_json::from_str(board.follow_with("key new", "--json").lines().next().unwrap()).unwrap();
        board.follow("ca export");
        board.substitute(
            "ID:SECRET",
            &format!("{}:{}", key["id"].as_str().unwrap(), key["secret"].as_str().unwrap()),
        );
        board.substitute("192.168.1.50:50080", &cluster.nodes[0].http_address());
        board.define("URL=");
        board.define("kv()");

        board.follow("?ttl=5m");
        board.follow("?ttl=5m");
        let read = board.follow("kv -i");
        assert!(read.ends_with("21.5") && read.contains("\nx-ttl: "), "{read}");
        assert!(
            board
                .follow("?values")
                .starts_with(r#"{"items":[{"key":"home/sensors/hall","value":"21.5","size":4,"#)
        );
        assert!(!board.run("rusty-kv trash list").contains("hall"));

        let lamp = board.start(&format!("{}\n{}", page.command(": > etag"), page.command("while true")));
        let shows = async |lines: &str| {
            eventually(30, "the lamp follows", async || lamp.printed(), |[out, _]| out == lines).await;
        };
        board.follow("-d on");
        shows("the lamp is on\n").await;
        board.run(r#"kv -X PUT -d off "$URL/lamp""#);
        shows("the lamp is on\nthe lamp is off\n").await;
        board.run(r#"kv -X DELETE "$URL/lamp"; sleep 1"#);
        board.follow("-d on");
        shows("the lamp is on\nthe lamp is off\nthe lamp is on\n").await;
        lamp.kill_with_children();

        assert!(board.follow("claims/").contains("this machine waters"));
        board.attempt("claims/").assert_failure("412");
        page.assert_all_used_but(&[]);
    });
}

//! docs/trash.md: deleted and overwritten files are restored.

use e2e::in_sandbox;

use super::page::Page;
use super::pictures;
use super::terminal::Terminal;

#[test]
#[ignore = "end-to-end"]
fn deleted_and_overwritten_files_come_back() {
    in_sandbox(async || {
        let cluster = super::cluster("manual-trash", 1).await;
        let page = Page::read("trash.md");
        let mut board = Terminal::on_board(&page, &cluster.nodes[0]);
        board.run("rusty-kv bucket create photos; rusty-kv bucket create laptop");
        board.follow("--trash 30d");

        let holiday = board.store("photos/holiday/", 0);
        board.store("photos/family/", 10);
        board.run("rusty-kv rm -r photos/ --yes");
        assert!(board.follow("trash list").contains("photos/family/"));
        board.follow_with("trash empty", "--yes");
        assert!(!board.follow("trash list").contains("photos/family/"));
        board.follow("trash restore photos/");
        assert_eq!(board.stored("photos/holiday/"), holiday);

        let intact = board.store("laptop/", 20);
        let encrypted = board.store("laptop/", 30);
        assert_eq!(board.stored("laptop/"), encrypted);
        board.follow("--since 2h");
        board.substitute("DIR", "originals");
        board.follow("download laptop/");
        assert_eq!(pictures::read(&board.path("originals")), intact);
        // Only a backup that has outlived a week can be released.
        page.assert_all_used_but(&["backup --list", "--release"]);
    });
}

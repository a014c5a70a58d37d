//! `get --prefix` while a large value is deleted.

use std::process::Output;

use crate::common::fake::{Fake, Order};
use crate::common::{User, expect, object};

/// Runs `get --prefix` at a node with the large value `cams/a` and the small one `cams/b`. The `orders` apply
/// from the first download on.
fn get(prefix: &str, format: &str, orders: impl IntoIterator<Item = Order>) -> Output {
    let (user, node) = (User::new("prefix"), Fake::start());
    node.insert(b"cams/a", &vec![0; 300_000]);
    node.insert(b"cams/b", b"small");
    let args = ["get", "--prefix", prefix, "-o", format, "--addr", &node.addr];

    // An undisturbed run shows how many calls precede the download.
    expect(user.run(&args), 0);
    node.order(node.calls().into_iter().take_while(|call| *call != "download").map(|_| Order::Obey));
    node.order(orders);
    user.run(&args)
}

#[test]
fn value_that_vanishes_before_its_first_byte_is_skipped() {
    assert_eq!(object(expect(get("cams/", "json", [Order::DeleteKey]), 0).0)["key"], "cams/b");
    assert_eq!(expect(get("cams/", "text", [Order::DeleteKey]), 0).0, b"cams/b\nsmall\n");
    assert_eq!(expect(get("cams/a", "json", [Order::DeleteKey]), 1).0, b"");
}

#[test]
fn value_that_vanishes_after_its_first_byte_fails_the_command() {
    let output = get("cams/", "json", [Order::CutAfter(1), Order::DeleteKey]);
    // The cut may overtake the first chunk, and then the value is skipped.
    assert_eq!(output.status.success(), !output.stdout.starts_with(b"{\"value_b64\""));
}

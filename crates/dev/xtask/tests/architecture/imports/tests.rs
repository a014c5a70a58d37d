//! Tests the scan on small crates, to show that the checks of the real ones can fail.

use super::*;

/// The cycles of a crate in which `a` uses `b`, and `b/inner.rs` has this text.
fn cycles_with(inner: &str) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("b")).unwrap();
    for (file, text) in [
        ("lib.rs", "mod a; mod b; mod c { use crate::a::A; } pub use a::{A as Renamed, *}; pub struct Root;"),
        ("a.rs", "use crate::b::B; pub struct A; pub fn globbed() {}"),
        ("b/mod.rs", "mod inner; pub struct B;"),
        ("b/inner.rs", inner),
    ] {
        fs::write(dir.path().join(file), text).unwrap();
    }
    cycles(&dir.path().join("lib.rs")).into_iter().map(|(_, cycle)| cycle).collect()
}

#[test]
fn reports_a_cycle_with_its_imports() {
    assert_eq!(
        cycles_with("use crate::{Root, a::A};"),
        ["a -> b -> a\n    a.rs uses crate::b::B\n    b/inner.rs uses crate::a::A"]
    );
    assert!(cycles_with("use crate::c;")[0].starts_with("a -> b -> c -> a\n"));
}

#[test]
fn finds_cycles_between_the_children_of_a_module() {
    for parent_file in ["outer/parent/mod.rs", "outer/parent.rs"] {
        let dir = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| fs::write(dir.path().join(file), text).unwrap();
        fs::create_dir_all(dir.path().join("outer/parent")).unwrap();
        write("lib.rs", "mod outer; mod a {} pub use outer::parent::A as Exported;");
        write("outer/mod.rs", "mod parent;");
        write(parent_file, "mod a { use super::b::B; } mod b; pub use self::a::A; use crate::a::Other;");

        for (text, count) in [
            ("use super::a::A;", 1),
            ("use super::A;", 1),
            ("use crate::outer::parent::a::A;", 1),
            ("use crate::Exported;", 1),
            ("use super::Other;", 0),
            ("use crate::a::A;", 0),
            ("use super::super::a::A;", 0),
        ] {
            write("outer/parent/b.rs", text);
            let parents: Vec<_> =
                cycles(&dir.path().join("lib.rs")).into_iter().map(|(file, _)| file).collect();
            assert_eq!(parents, vec![dir.path().join(parent_file); count], "{text}");
        }
    }
}

#[test]
fn finds_imports_against_the_order() {
    let dir = tempfile::tempdir().unwrap();
    let write = |file: &str, text: &str| fs::write(dir.path().join(file), text).unwrap();
    fs::create_dir(dir.path().join("subject")).unwrap();
    write("lib.rs", "mod subject; mod base; mod node; mod new {} pub use node::Node;");
    write("base.rs", "");
    write("node.rs", "use crate::subject::data::Data;");
    write("subject/mod.rs", "mod data; mod twin; use crate::Node;");
    write("subject/twin.rs", "use super::data::Data;");
    let check = |layers: &[&str]| against_order(&dir.path().join("lib.rs"), layers).join("\n");

    for (text, finding) in [
        ("use crate::base::Base;", ""),
        ("use crate::Node;", "of a later layer"),
        ("use super::Task;", "of a later layer"),
        ("use super::twin::Twin;", "subject::data -> subject::twin -> subject::data"),
        ("use crate::new::New;", "has no layer"),
    ] {
        write("subject/data.rs", text);
        let report = check(&["base", "subject::data subject::twin", "node", "subject"]);
        assert!(report.contains(finding) && report.is_empty() == finding.is_empty(), "{text}: {report}");
    }
    assert!(check(&["old"]).contains("old is gone"));
}

#[test]
fn finds_imports_against_the_layers() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("src/outer/parent");
    fs::create_dir_all(folder.join("high")).unwrap();
    fs::write(
        folder.join("mod.rs"),
        "mod top { use super::high::H; } mod high { mod a; mod b {} } mod low {}",
    )
    .unwrap();
    let root_file = dir.path().join("src/lib.rs");
    fs::write(&root_file, "mod outer { mod parent; }").unwrap();
    let layers = [("low", ""), ("high::a", "low"), ("high::b", "low"), ("high", "low high::a high::b")];
    for (text, count) in [
        ("use super::super::low::L;", 0),
        ("use crate::outer::parent::high::a::A;", 0),
        ("use crate::top::T;", 0),
        ("use super::H;", 1),
        ("use super::b::B;", 1),
        ("use crate::outer::parent::top::T;", 1),
        ("fn f() { super::super::in_root() }", 1),
    ] {
        fs::write(folder.join("high/a.rs"), text).unwrap();
        assert_eq!(against_layers(&root_file, "outer::parent", &layers).len(), count, "{text}");
    }
}

#[test]
fn finds_every_form_of_import() {
    for inner in [
        "fn f() { let _ = crate::a::A; }",
        "fn f() { dbg!(crate::a::A); }",
        "use super::super::a::{self};",
        "mod deeper { use super::super::super::a::A; }",
        "use crate::Renamed;",
        "use crate::globbed;",
        "#[cfg(test)] mod tests {} use crate::a::A;",
        "struct S { #[cfg(test)] x: u8, y: crate::a::A }",
        "#[cfg(not(test))] use crate::a::A;",
    ] {
        assert_eq!(cycles_with(inner).len(), 1, "{inner}");
    }
}

#[test]
fn ignores_tests_comments_and_local_imports() {
    for inner in [
        "use super::B; use crate::Root; pub(crate) fn f() {}",
        "/// [`crate::a::A`]\nconst TEXT: &str = \"crate::a::A\";",
        "#[cfg(test)] mod tests { use crate::a::A; }",
        "#[cfg(test)] impl<X, Y> From<crate::a::A> for S<X, Y> {}",
        "#![cfg(test)] use crate::a::A;",
    ] {
        assert_eq!(cycles_with(inner), [""; 0], "{inner}");
    }
}

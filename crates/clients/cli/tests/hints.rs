//! Hints for mistyped commands, and whether a suggested command works as it is printed.

use std::fs;

use crate::common::fake::Fake;
use crate::common::{User, expect};

/// Runs a line of shell, checks the exit code, and returns stderr.
#[track_caller]
fn stderr_of(user: &User, node: &Fake, line: &str, code: i32) -> String {
    expect(user.shell(&node.addr, line), code).1
}

/// Returns the rest of `stderr` after `lead_in`, which is where a hint puts the command that it suggests.
#[track_caller]
fn command_after<'a>(stderr: &'a str, lead_in: &str) -> &'a str {
    stderr.split_once(lead_in).unwrap_or_else(|| panic!("no {lead_in:?} in {stderr}")).1.trim()
}

fn keys(node: &Fake) -> Vec<String> {
    let data = node.state.data.lock().unwrap();
    data.keys().map(|key| String::from_utf8_lossy(key).into_owned()).collect()
}

#[test]
fn a_file_stored_under_the_name_of_a_folder_can_be_put_into_it() {
    let (user, node) = (User::new("folder-key"), Fake::start());
    fs::write(user.home.join("beach.jpg"), "image").unwrap();

    let said = stderr_of(&user, &node, "rusty-kv upload holiday/ beach.jpg", 0);
    assert_eq!(keys(&node), ["holiday/"], "as released");
    stderr_of(&user, &node, command_after(&said, "instead:\n"), 0);
    assert_eq!(keys(&node), ["holiday/beach.jpg"]);

    let quiet = stderr_of(&user, &node, "rusty-kv -q upload holiday/ beach.jpg", 0);
    assert_eq!(quiet, "");
    let stdin = stderr_of(&user, &node, "rusty-kv upload holiday/ - < beach.jpg", 0);
    assert!(stdin.contains("rusty-kv upload holiday/NAME - &&"), "{stdin}");
}

#[test]
fn swapped_arguments_get_a_hint() {
    let (user, node) = (User::new("swapped"), Fake::start());
    fs::write(user.home.join("beach.jpg"), "image").unwrap();
    fs::create_dir(user.home.join("sea")).unwrap();
    fs::write(user.home.join("sea/1.jpg"), "image").unwrap();

    for (line, hint, stored) in [
        ("rusty-kv upload beach.jpg holiday/beach", "the key comes before the file: ", "holiday/beach"),
        ("rusty-kv upload beach.jpg summer/", "if that is the destination: ", "summer/beach.jpg"),
        ("rusty-kv upload sea trips", "if that is the destination: ", "trips/sea/1.jpg"),
    ] {
        let said = stderr_of(&user, &node, line, 7);
        stderr_of(&user, &node, command_after(&said, hint), 0);
        assert!(node.value(stored.as_bytes()).is_some(), "{line}: {:?}", keys(&node));
    }

    let alone = stderr_of(&user, &node, "rusty-kv upload holiday/beach", 2);
    assert!(alone.contains("if that is the key: rusty-kv upload holiday/beach FILE"), "{alone}");

    // First without a local folder `holiday`, then with one.
    for code in [7, 1] {
        let said = stderr_of(&user, &node, "rusty-kv download copy.jpg holiday/beach", code);
        stderr_of(&user, &node, command_after(&said, "the key comes before the file: "), 0);
        assert_eq!(fs::read(user.home.join("copy.jpg")).unwrap(), b"image");
        fs::create_dir_all(user.home.join("holiday")).unwrap();
    }
}

#[test]
fn a_folder_alone_is_stored_below_a_prefix_of_its_name() {
    let (user, node) = (User::new("folder-alone"), Fake::start());
    fs::create_dir(user.home.join("photos")).unwrap();
    fs::write(user.home.join("photos/1.jpg"), "image").unwrap();
    for line in ["rusty-kv upload photos", "rusty-kv upload photos/"] {
        let said = stderr_of(&user, &node, line, 2);
        assert_eq!(command_after(&said, "give a destination: "), "rusty-kv upload -n photos/ --to photos/");
    }
    stderr_of(&user, &node, "rusty-kv upload photos/ --to photos/", 0);
    assert_eq!(keys(&node), ["photos/1.jpg"]);
}

#[test]
fn a_folder_without_its_slash_is_found() {
    let (user, node) = (User::new("no-slash"), Fake::start());
    for key in [&b"holiday/beach.jpg"[..], b"holiday/sea.jpg", b"plain"] {
        node.insert(key, b"image");
    }

    let said = stderr_of(&user, &node, "rusty-kv download holiday pics", 1);
    stderr_of(&user, &node, said.split('`').nth(1).unwrap(), 0);
    assert!(user.home.join("pics/sea.jpg").is_file());

    fs::write(user.home.join("beach.jpg"), "old").unwrap();
    let said = stderr_of(&user, &node, "rusty-kv download holiday/ beach.jpg", 7);
    stderr_of(&user, &node, command_after(&said, "for this file alone: "), 0);
    assert_eq!(fs::read(user.home.join("beach.jpg")).unwrap(), b"image");
    let said = stderr_of(&user, &node, "rusty-kv download holiday/ sea.jpg", 0);
    assert!(said.contains("sea.jpg/sea.jpg is in this folder"), "{said}");

    for folder in ["holiday", "holiday/"] {
        let said = stderr_of(&user, &node, &format!("rusty-kv delete {folder}"), 1);
        assert!(said.contains("`rusty-kv delete --prefix holiday/` deletes all"), "{said}");
    }
    assert_eq!(stderr_of(&user, &node, "rusty-kv delete nothing", 1), "rusty-kv: there is no key nothing\n");
    assert_eq!(keys(&node).len(), 3);
}

#[test]
fn bucket_name_with_slash_gets_a_hint() {
    let (user, node) = (User::new("bucket-names"), Fake::start());
    let missing = stderr_of(&user, &node, "rusty-kv bucket set cams --keep 30d", 1);
    assert!(missing.contains("`rusty-kv bucket create cams` with the same options"), "{missing}");
    for name in ["cams/", "cams/front"] {
        let set = stderr_of(&user, &node, &format!("rusty-kv bucket set {name} --keep 30d"), 1);
        assert!(set.contains("use cams\n"), "{set}");
    }
    let deleted = stderr_of(&user, &node, "rusty-kv bucket delete cams/front/", 1);
    assert!(deleted.contains("`rusty-kv delete --prefix cams/front/`"), "{deleted}");
}

#[test]
fn an_access_key_is_known_by_its_name_if_no_other_one_has_it() {
    let (user, node) = (User::new("key-names"), Fake::start());
    node.state.objects.lock().unwrap().addresses = vec!["pi1:50080".into()];
    for name in ["phone", "front", "front"] {
        stderr_of(&user, &node, &format!("rusty-kv -o json key new {name} --role read"), 0);
    }

    let (link, _) = expect(user.shell(&node.addr, "rusty-kv page --key phone"), 0);
    assert_eq!(link, b"https://pi1:50080/-/in#RK0\n");
    let several = stderr_of(&user, &node, "rusty-kv page --key front", 5);
    assert!(several.contains("type the id of one: RK1 (read), RK2 (read)"), "{several}");

    assert_eq!(stderr_of(&user, &node, "rusty-kv key revoke phone", 0), "revoked RK0 (phone)\n");
    let several = stderr_of(&user, &node, "rusty-kv key revoke front", 1);
    assert!(several.contains("RK1 (read), RK2 (read)"), "{several}");
    assert_eq!(node.state.objects.lock().unwrap().keys.len(), 2);
    stderr_of(&user, &node, "rusty-kv key revoke nobody", 1);
}

#[test]
fn the_line_for_the_newest_picture_names_a_folder_that_has_one() {
    let (user, node) = (User::new("latest"), Fake::start());
    stderr_of(&user, &node, "rusty-kv bucket create cams", 0);
    let line = || {
        let (stdout, _) = expect(user.shell(&node.addr, "rusty-kv key new tv --role read --prefix cams/"), 0);
        String::from_utf8(stdout).unwrap()
    };
    assert!(line().contains("/cams/CAMERA/latest\n"));
    node.insert(b"cams/front/1.jpg", b"image");
    assert!(line().contains("/cams/front/latest\n"));
}

#[test]
fn a_url_or_an_absolute_destination_is_kept_with_a_warning() {
    let (user, node) = (User::new("literal"), Fake::start());
    fs::create_dir(user.home.join("sea")).unwrap();
    fs::write(user.home.join("sea/1.jpg"), "image").unwrap();
    node.insert(b"old", b"image");

    for start in ["s3://", "/"] {
        for (words, key) in [
            ("upload sea/1.jpg --to @a/", "a/1.jpg"),
            ("upload @b sea/1.jpg", "b"),
            ("sync sea @c/", "c/1.jpg"),
            ("copy old @d", "d"),
            ("set @e --file sea/1.jpg", "e"),
        ] {
            let line = format!("rusty-kv {}", words.replace('@', &format!("{start}holiday/")));
            let said = stderr_of(&user, &node, &line, 0);
            assert!(said.contains("is taken literally") && said.contains(": holiday/"), "{line}: {said}");
            assert!(keys(&node).contains(&format!("{start}holiday/{key}")), "{line}");
        }
    }

    for line in ["rusty-kv set /config/lamp on", "rusty-kv -q copy old /new", "rusty-kv copy old holiday/new"]
    {
        assert!(!stderr_of(&user, &node, line, 0).contains("warning"), "{line}");
    }
}

#[test]
fn latest_is_explained_unless_it_is_a_key() {
    let (user, node) = (User::new("get-latest"), Fake::start());
    for verb in ["get", "download"] {
        let said = stderr_of(&user, &node, &format!("rusty-kv {verb} cams/front/latest"), 1);
        assert_eq!(command_after(&said, "the recent ones: "), "rusty-kv list cams/front/ --newer-than 1h");
    }
    assert!(!stderr_of(&user, &node, "rusty-kv get cams/the-latest", 1).contains("HTTP"));
    node.insert(b"cams/front/latest", b"image");
    assert_eq!(stderr_of(&user, &node, "rusty-kv get cams/front/latest", 0), "");
}

#[test]
fn only_a_typo_gets_a_similar_name() {
    let user = User::new("similar-names");
    let said = |words: &str| expect(user.run(&words.split(' ').collect::<Vec<_>>()), 2).1;
    for (words, name) in
        [("stauts", "'status'"), ("bucket craete a", "'create'"), ("sync a b/ --dry", "'--dry-run'")]
    {
        assert!(said(words).contains(name), "{words}: {}", said(words));
    }
    for words in ["restart", "camera add door --keep 7d", "upload a b --public"] {
        assert!(!said(words).contains("tip:"), "{words}: {}", said(words));
    }
}

#[test]
fn commands_of_other_programs_get_one_tip() {
    let user = User::new("command-tips");
    for (words, tip) in [
        ("cluster status", "rusty-kv status"),
        ("-q cluster status --json", "rusty-kv status"),
        ("export", "rusty-kv backup DIR"),
        ("nodes", "rusty-kv member list"),
        ("--cluster home nodes", "rusty-kv member list"),
        ("join rkv1.secret", "sudo rusty-kv cluster join TOKEN"),
        ("undelete holiday/1.jpg", "rusty-kv trash restore KEY"),
    ] {
        let (_, said) = expect(user.run(&words.split(' ').collect::<Vec<_>>()), 2);
        assert!(said.contains(tip) && said.matches("tip:").count() == 1, "{words}: {said}");
        assert!(!said.contains("secret"), "{said}");
    }
}

#[test]
fn copy_with_a_local_name_suggests_download_or_upload() {
    let user = User::new("copy-local");
    let node = Fake::start();
    node.insert(b"holiday/1.jpg", b"image");

    let said = stderr_of(&user, &node, "rusty-kv cp holiday/1.jpg out.jpg", 0);
    assert!(said.starts_with("copied holiday/1.jpg to the key out.jpg\n"), "{said}");
    stderr_of(&user, &node, command_after(&said, "this machine: ").lines().next().unwrap(), 0);
    assert_eq!(fs::read(user.home.join("out.jpg")).unwrap(), b"image");
    assert!(!stderr_of(&user, &node, "rusty-kv cp holiday/1.jpg holiday/2.jpg", 0).contains("download"));

    stderr_of(&user, &node, "mkdir sea; echo image | tee beach.jpg sea/1.jpg", 0);
    for (words, key) in
        [("beach.jpg a/", "a/beach.jpg"), ("beach.jpg b/1.jpg", "b/1.jpg"), ("sea/ c/", "c/1.jpg")]
    {
        let said = stderr_of(&user, &node, &format!("rusty-kv cp {words}"), 1);
        stderr_of(&user, &node, command_after(&said, "this machine: "), 0);
        assert!(node.value(key.as_bytes()).is_some(), "{words}: {:?}", keys(&node));
    }
    assert!(!stderr_of(&user, &node, "rusty-kv cp nothing.jpg a/", 1).contains("upload"));
}

#[test]
fn upload_hint_keeps_the_destination() {
    let user = User::new("upload-destination");
    let node = Fake::start();
    stderr_of(&user, &node, "touch 1.JPG 2.JPG; mkdir a b c", 0);

    for (words, code, meant) in [
        ("*.JPG holiday/", 2, "1.JPG 2.JPG --to holiday/"),
        ("*.JPG holiday", 2, "1.JPG 2.JPG --to holiday"),
        ("holiday/ *.JPG", 2, "1.JPG 2.JPG --to holiday/"),
        ("*.JPG a/", 2, "1.JPG 2.JPG --to a/"),
        ("1.JPG a/", 7, "1.JPG --to a/"),
        ("a/ b/ c/", 2, "a/ b/ c/ --to photos/"),
        ("*.JPG 3.JPG", 2, "1.JPG 2.JPG 3.JPG --to photos/"),
    ] {
        let said = stderr_of(&user, &node, &format!("rusty-kv upload {words}"), code);
        assert_eq!(command_after(&said, "destination: "), format!("rusty-kv upload {meant}"));
    }
}

#[test]
fn suggested_command_keeps_sudo() {
    let user = User::new("sudo-hint");
    let node = Fake::start();
    let said = stderr_of(&user, &node, "touch 1.jpg; SUDO_USER=pi rusty-kv upload 1.jpg", 2);
    // If the test does not run as root, `SUDO_USER` means `sudo -u`, which a plain `sudo` would not repeat.
    let is_root = rustix::process::geteuid().is_root();
    assert_eq!(said.contains(": sudo rusty-kv upload"), is_root, "{said}");
}

#[test]
fn hints_reach_the_cluster_that_was_named() {
    let (user, node) = (User::new("hint-addr"), Fake::start());
    fs::write(user.home.join("1.jpg"), "image").unwrap();
    let stderr =
        |command: &mut std::process::Command| String::from_utf8(command.output().unwrap().stderr).unwrap();

    // The shell's `rusty-kv` has an address of its own, at which no node listens.
    let said = stderr(&mut user.command(&["upload", "1.jpg", "--addr", &node.addr]));
    expect(user.shell("127.0.0.1:1", command_after(&said, "give a destination: ")), 0);
    assert_eq!(keys(&node), ["photos/1.jpg"]);
    let said = stderr(&mut user.command(&["download", "photos", "out", "--addr", &node.addr]));
    expect(user.shell("127.0.0.1:1", said.split('`').nth(1).unwrap()), 0);

    let said =
        stderr(user.command(&["upload", "1.jpg", "--cluster", "my attic"]).env("RUSTY_KV_ADDR", &node.addr));
    assert!(said.contains(": rusty-kv --cluster 'my attic' upload 1.jpg"), "{said}");
}

#[test]
fn hints_for_a_card_store_exactly_the_files_that_were_named() {
    let (user, node) = (User::new("hint-card"), Fake::start());
    stderr_of(&user, &node, "mkdir -p 'my card/DCIM'; touch 'my card'/DCIM/{{1..9}.JPG,1.MOV,._1.JPG}", 0);

    for (operands, suggestion, files) in [
        ("my*/DCIM/*.JPG photos/", "'my card/DCIM/'*.JPG --to", 9),
        ("my*/DCIM/* photos/", "'my card/DCIM/'* --to", 10),
        ("my*/DCIM/[1-6].JPG photos/", "6.JPG' --to", 6),
        ("my*/DCIM", "--to photos/DCIM/", 11),
    ] {
        node.state.data.lock().unwrap().clear();
        let said = stderr_of(&user, &node, &format!("rusty-kv upload {operands}"), 2);
        assert!(said.contains(suggestion), "{said}");
        stderr_of(&user, &node, command_after(&said, "give a destination: "), 0);
        assert_eq!(keys(&node).len(), files, "{said}");
    }
}

#[test]
fn hints_do_not_replace_the_first_card_with_the_second() {
    let (user, node) = (User::new("hint-second-card"), Fake::start());
    stderr_of(&user, &node, "mkdir DCIM; echo second | tee DCIM/{1,2}.JPG", 0);
    node.insert(b"photos/DCIM/1.JPG", b"first");

    for (operands, code) in
        [("DCIM", 2), ("-n DCIM", 2), ("-n DCIM/ photos/DCIM/", 7), ("-n DCIM/* photos/DCIM/", 2)]
    {
        let said = stderr_of(&user, &node, &format!("rusty-kv upload {operands}"), code);
        stderr_of(&user, &node, command_after(&said, "destination: "), 1);
        assert_eq!(node.value(b"photos/DCIM/1.JPG").unwrap(), b"first");
    }
    assert!(
        stderr_of(&user, &node, "rusty-kv put DCIM photos/", 0)
            .contains("to store the folder: rusty-kv upload -n DCIM")
    );
}

#[test]
fn hints_of_commands_with_no_clobber_replace_nothing() {
    let (user, node) = (User::new("no-clobber-hints"), Fake::start());
    node.insert(b"holiday/beach.jpg", b"stored");
    fs::write(user.home.join("beach.jpg"), "local").unwrap();

    for (line, code, lead_in) in [
        ("download -n holiday .", 1, "`"),
        ("download -n holiday/", 2, "to write to this one: "),
        ("download -n holiday/ beach.jpg", 7, "for this file alone: "),
        ("download -n beach.jpg holiday/beach.jpg", 7, "the key comes before the file: "),
        ("copy -n holiday/beach.jpg beach.jpg", 0, "for a file on this machine: "),
        ("upload -n holiday/ beach.jpg", 0, "instead:\n"),
    ] {
        let said = stderr_of(&user, &node, &format!("rusty-kv {line}"), code);
        let hint = command_after(&said, lead_in).split(['`', '\n']).next().unwrap();
        stderr_of(&user, &node, hint, 1);

        assert_eq!(fs::read(user.home.join("beach.jpg")).unwrap(), b"local", "{hint}");
        assert_eq!(node.value(b"holiday/beach.jpg").unwrap(), b"stored", "{hint}");
    }
}

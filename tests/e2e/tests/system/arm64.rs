//! The cross-built programs for the boards: what they require of a board, and clusters that run on an
//! emulated processor.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::{Cluster, Discovery, Emulator, board_binary, libraries};

const PROGRAMS: [&str; 2] = ["rusty-kvd", "rusty-kv"];

/// The newest symbol versions in Debian 12, by the names that programs use.
const VERSIONS: [(&str, &str); 3] = [("GLIBC", "2.36"), ("GLIBCXX", "3.4.30"), ("CXXABI", "1.3.13")];
/// The libraries of C and C++, which every Debian system has.
const LIBRARIES: [&str; 5] =
    ["libc.so.6", "libm.so.6", "libgcc_s.so.1", "libstdc++.so.6", "ld-linux-aarch64.so.1"];
/// The largest page size of a kernel for arm64.
const PAGE_BYTES: u64 = 64 * 1024;
/// The address space of a process on a Pi 3 or 4.
const PI_ADDRESS_SPACE_BYTES: u64 = 1 << 39;

#[test]
#[ignore = "end-to-end"]
fn requires_only_debian_12() {
    for program in PROGRAMS {
        let header = tool("readelf", &["-h"], program);
        assert!(header.contains("ELF64") && header.contains("AArch64"), "{program}: {header}");

        // "Name: GLIBC_2.34  Flags: none"
        let needed = tool("readelf", &["-V"], program);
        let mut asked = BTreeSet::new();
        for (library, version) in needed.split_whitespace().filter_map(|word| word.split_once('_')) {
            if let Some((_, newest)) = VERSIONS.iter().find(|(known, _)| *known == library) {
                assert!(
                    numbers(version) <= numbers(newest),
                    "{program} needs {library} {version}, Debian 12 has {newest}"
                );
                asked.insert((library, numbers(version)));
            }
        }
        println!("{program}: {:?}", asked.iter().map(|(library, _)| *library).collect::<BTreeSet<_>>());
        assert!(asked.iter().any(|(library, _)| *library == "GLIBC"), "{program}: {needed}");

        // "(NEEDED)  Shared library: [libc.so.6]"
        let linked = tool("readelf", &["-d"], program);
        let linked: Vec<&str> = linked
            .lines()
            .filter(|line| line.contains("(NEEDED)"))
            .filter_map(|line| line.split(['[', ']']).nth(1))
            .collect();
        assert!(
            linked.contains(&"libc.so.6") && linked.iter().all(|library| LIBRARIES.contains(library)),
            "{program}: {linked:?}"
        );

        // The last column is the alignment.
        let segments = tool("readelf", &["-lW"], program);
        let loaded: Vec<&str> =
            segments.lines().map(str::trim).filter(|line| line.starts_with("LOAD")).collect();
        let aligned = |line: &&str| {
            line.rsplit_once("0x")
                .and_then(|(_, hex)| u64::from_str_radix(hex, 16).ok())
                .is_some_and(|bytes| bytes >= PAGE_BYTES)
        };
        assert!(!loaded.is_empty() && loaded.iter().all(aligned), "{program}: {loaded:#?}");
    }
}

/// Instructions that an arm64 processor may lack, by the beginning of their names. Of these, the processor of
/// a Raspberry Pi 4 supports only CRC.
const OPTIONAL: [(&str, &[&str]); 6] = [
    ("AES", &["aes"]),
    ("SHA", &["sha1", "sha256", "sha512", "sm3", "sm4", "eor3", "rax1", "bcax"]),
    ("CRC", &["crc32"]),
    (
        "LSE",
        &[
            "cas", "swp", "ldadd", "ldclr", "ldeor", "ldset", "ldsm", "ldum", "stadd", "stclr", "steor",
            "stset", "stsm", "stum",
        ],
    ),
    ("RCPC", &["ldapr", "ldapur"]),
    ("DotProd", &["sdot", "udot"]),
];
/// Functions that may contain such instructions, because they are called only if the processor supports them.
/// Each is identified by a part of its name.
const CALLED_WHERE_KNOWN: [(&str, &str); 13] = [
    // ring chooses between these functions and others without such instructions.
    ("AES", "_aes_hw_"),
    ("AES", "_aes_gcm_"),
    ("AES", "_clmul"),
    ("SHA", "_block_data_order_hw"),
    ("CRC", "crc32fast11specialized7aarch64"),
    ("AES", "crc32fast11specialized7aarch64"),
    // So do the crates that compute the checksums of S3.
    ("AES", "crc_fast"),
    ("CRC", "crc_fast"),
    ("SHA", "crc_fast"),
    ("SHA", "aarch64_sha2"),
    ("SHA", "sha51212aarch64_sha3"),
    // crates/dev/xtask/compiler/crc32c.cc
    ("CRC", "ExtendWithInstruction"),
    // Both compilers call functions for atomic operations that first check the processor.
    ("LSE", "__aarch64_"),
];

#[test]
#[ignore = "end-to-end"]
fn optional_instructions_are_gated() {
    for program in PROGRAMS {
        let listing = tool("objdump", &["--disassemble", "--no-show-raw-insn"], program);
        let mut function = "";
        let mut users: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for line in listing.lines() {
            // "0000000000401000 <name>:", then "  401000:\tcasal\tw0, w1, [x2]"
            if let Some(name) = line.strip_suffix(">:").and_then(|line| line.split_once(" <")) {
                function = name.1;
            } else if let Some((_, instruction)) = line.split_once(":\t")
                && let Some(extension) = extension_of(instruction)
            {
                users.entry(extension).or_default().insert(function);
            }
        }
        for (extension, functions) in &users {
            println!("{program}: {extension} in {} functions", functions.len());
        }

        let is_called_anywhere = |extension: &str, function: &str| {
            !CALLED_WHERE_KNOWN.iter().any(|(known, part)| *known == extension && function.contains(part))
        };
        let unasked: Vec<(&str, &str)> = users
            .iter()
            .flat_map(|(extension, functions)| functions.iter().map(|function| (*extension, *function)))
            .filter(|(extension, function)| is_called_anywhere(extension, function))
            .collect();
        assert!(unasked.is_empty(), "{program}: {unasked:#?}");

        // Each program contains such functions. If none is found, the test examines the wrong data.
        assert!(users.contains_key("LSE") && users.contains_key("AES"), "{program}: {users:#?}");
        let has_fast_crc32c =
            users.values().flatten().any(|function| function.contains("ExtendWithInstruction"));
        assert!(
            has_fast_crc32c || program != "rusty-kvd",
            "RocksDB lacks our crc32c.cc; if its build is older, run cargo clean for librocksdb-sys"
        );
    }
}

fn extension_of(instruction: &str) -> Option<&'static str> {
    // All processors can multiply 8-bit polynomials; the 64-bit variant belongs to AES.
    if instruction.starts_with("pmull") && instruction.contains(".1q") {
        return Some("AES");
    }
    let begins = |names: &&[&str]| names.iter().any(|name| instruction.starts_with(name));
    OPTIONAL.iter().find(|(_, names)| begins(names)).map(|(extension, _)| *extension)
}

#[test]
#[ignore = "end-to-end"]
fn no_planted_faults_or_jemalloc() {
    for program in PROGRAMS {
        let content = fs::read(board_binary(program)).unwrap();
        let holds = |text: &str| content.windows(text.len()).any(|window| window == text.as_bytes());
        assert!(holds("RUSTY_KV_"), "{program}: this looks at the wrong bytes");
        for fault in ["RUSTY_KV_PLANTED", "no-directory-sync", "local-reads", "is_planted"] {
            assert!(!holds(fault), "{program} contains a planted fault: {fault}");
        }

        let symbols = tool("nm", &[], program);
        assert!(symbols.contains(" main\n"), "{program}: it has no symbols");
        // jemalloc assumes the page size of the machine on which it was built, and crashes if pages are
        // larger.
        let foreign = symbols
            .lines()
            .find(|line| ["mallctl", "_rjem_", "je_malloc"].iter().any(|name| line.contains(name)));
        assert_eq!(foreign, None, "{program}");
    }
}

/// Splits a version into its numbers, so that versions are compared numerically.
fn numbers(version: &str) -> Vec<u32> {
    version.split('.').map_while(|part| part.parse().ok()).collect()
}

/// The output of a binutils program for one of our programs.
fn tool(name: &str, args: &[&str], program: &str) -> String {
    let name = format!("aarch64-linux-gnu-{name}");
    let output = Command::new(&name).args(args).arg(board_binary(program)).output();
    let output =
        output.unwrap_or_else(|error| panic!("{name} (binutils-aarch64-linux-gnu) does not start: {error}"));
    assert!(output.status.success(), "{name}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Slow enough for an emulated processor on a busy machine: ten times the default values.
const TIMING: [&str; 4] = ["--heartbeat-ms", "500", "--election-ms", "1500-3000"];
const KEY: &str = "photos/astronaut";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn cluster_forms_by_mdns() {
    let emulator = Emulator::with_multicast();
    upload_and_fail_over("arm64-mdns", Discovery::Mdns, &emulator).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn works_with_16k_pages() {
    let emulator = Emulator::with_large_pages();
    let page = emulator.command(&libraries().join("usr/bin/getconf")).arg("PAGESIZE").output().unwrap();
    assert_eq!(String::from_utf8_lossy(&page.stdout).trim(), "16384", "{page:?}");
    upload_and_fail_over("arm64-pages", Discovery::Peers, &emulator).await;
}

/// The kernel of a Pi 3 or 4 has addresses of 39 bits. mimalloc asks for higher ones, and must fall back to those
/// that it gets. The stage `emulated` tests the thumbnail decoder, but not with such addresses.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn works_with_39_bit_addresses() {
    let emulator = Emulator::with_address_space(PI_ADDRESS_SPACE_BYTES);
    let highest = highest_mapping(&emulator);
    assert!(highest < PI_ADDRESS_SPACE_BYTES, "the emulator ignores the limit: {highest:#x}");
    upload_and_fail_over("arm64-addresses", Discovery::Peers, &emulator).await;
}

/// Returns the highest address at which the node maps memory while it prints its version.
fn highest_mapping(emulator: &Emulator) -> u64 {
    let mut node = emulator.command(&board_binary("rusty-kvd"));
    let output = node.arg("--version").env("QEMU_STRACE", "1").output().unwrap();
    let trace = String::from_utf8_lossy(&output.stderr);

    // "1415 mmap(NULL,65536,PROT_READ,MAP_PRIVATE,-1,0) = 0x00000054fee7c000"
    let calls = trace.lines().filter(|line| line.contains(" mmap("));
    let addresses = calls.filter_map(|line| u64::from_str_radix(line.rsplit_once(" = 0x")?.1, 16).ok());
    addresses.max().unwrap_or_else(|| panic!("nothing was mapped: {trace}"))
}

/// QEMU has no processor without the crypto extension. So the test hides it from the programs, and its
/// instructions are replaced by undefined ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn works_without_crypto_extension() {
    let with_crypto = Emulator::cortex_a72();
    let mut cluster = Cluster::new("arm64-pi4", 1, Discovery::Alone).with_slow_timing().serving_http();
    let home = cluster.path().to_path_buf();
    let pi_4 = with_crypto.reporting_pi_4(&home);
    let [server, client] = PROGRAMS.map(|program| copy_without_crypto(program, &home));
    (cluster.nodes[0].program, cluster.nodes[0].launcher) = (server, pi_4.launcher.clone());
    let cluster = cluster.closed().await;

    let picture = fs::read(picture_path()).unwrap();
    let upload = |emulator: &Emulator| {
        let mut command = emulator.command(&client);
        command.args(["--addr", &cluster.addresses(), "--timeout", "60s", "upload", KEY]).arg(picture_path());
        command.current_dir(&home).env_clear().env("HOME", &home).output().unwrap()
    };
    let misled = upload(&with_crypto);
    assert_eq!(misled.status.signal(), Some(libc::SIGILL), "no instruction was replaced: {misled:?}");
    let uploaded = upload(&pi_4);
    assert!(uploaded.status.success(), "{uploaded:?}");

    cluster.bucket("cams").await;
    let s3 = cluster.endpoints(&cluster.access_key("camera", &[]).await).remove(0);
    s3.put("cams/a", picture.clone()).await.unwrap().expect("200");
    assert_eq!(s3.get("cams/a").await.unwrap().body, picture);
    for sum in ["crc32", "crc32c", "crc64nvme", "sha1", "sha256"] {
        let request = s3.request("PUT", "cams/b").header(&format!("x-amz-checksum-{sum}"), "AAAAAA==");
        s3.send(request.body(picture.clone())).await.unwrap().expect("400 BadDigest");
    }
    cluster.assert_no_panics();

    // A PC offers AES first.
    let socket = tokio::net::TcpStream::connect(cluster.addresses()).await.unwrap();
    let stream = cluster.tls().unwrap().handshake(socket).await.unwrap();
    let cipher = stream.get_ref().1.negotiated_cipher_suite().unwrap().suite();
    assert_eq!(cipher, rustls::CipherSuite::TLS13_CHACHA20_POLY1305_SHA256);
}

/// A copy of the program in which the instructions of the crypto extension raise SIGILL.
fn copy_without_crypto(program: &str, dir: &Path) -> PathBuf {
    let copy = dir.join(program);
    fs::copy(board_binary(program), &copy).unwrap();
    let mut content = fs::read(&copy).unwrap();
    for line in tool("objdump", &["--disassemble"], program).lines() {
        // "  401000:\t4e284820 \taese\tv0.16b, v1.16b"
        if let Some((address, rest)) = line.split_once(":\t")
            && let Some((code, instruction)) = rest.split_once(" \t")
            && matches!(extension_of(instruction), Some("AES" | "SHA"))
        {
            let bytes = &mut content[usize::from_str_radix(address.trim(), 16).unwrap()..][..4];
            let code = u32::from_str_radix(code, 16).unwrap();
            assert_eq!(bytes, code.to_le_bytes(), "addresses are not offsets in the file");
            bytes.fill(0);
        }
    }

    fs::write(&copy, content).unwrap();
    copy
}

fn picture_path() -> PathBuf {
    let own = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests");
    Path::new(&own).join("../photo/astronaut.png")
}

async fn upload_and_fail_over(test: &str, discovery: Discovery, emulator: &Emulator) {
    let mut cluster = Cluster::new(test, 3, discovery);
    for node in &mut cluster.nodes {
        (node.program, node.launcher) = (board_binary("rusty-kvd"), emulator.launcher.clone());
        node.args.extend(TIMING.map(String::from));
    }
    cluster.start();
    let leader = cluster.settled().await;

    let picture = picture_path();
    let home = cluster.path().to_path_buf();
    let addresses = cluster.addresses();
    let cli = |args: &[&str]| {
        let mut client = emulator.command(&board_binary("rusty-kv"));
        client.args(["--addr", &addresses, "--timeout", "60s"]).args(args);
        let output = client.current_dir(&home).env_clear().env("HOME", &home).output().unwrap();
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    };

    cli(&["set", "gate", "open"]);
    cli(&["upload", KEY, &picture.to_string_lossy()]);
    cluster.nodes[leader].kill();
    assert_eq!(cli(&["get", "gate"]), b"open");
    cli(&["download", KEY, "restored.png"]);
    let picture = fs::read(picture).unwrap();
    assert_eq!(fs::read(home.join("restored.png")).unwrap(), picture);

    cluster.nodes[leader].start();
    cluster.converged().await;
    let expected = Some((picture.len() as u64, *blake3::hash(&picture).as_bytes()));
    for node in &cluster.nodes {
        assert_eq!(node.kv().digest(KEY.as_bytes()).await.unwrap(), expected, "{}", node.name);
    }
    cluster.assert_no_panics();
}

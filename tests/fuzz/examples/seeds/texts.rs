//! Seeds for configuration files, and for the requests of HTTP and FTP clients.

use super::{prefixed, put};

pub fn configurations() {
    let files = [
        (
            "node",
            "[node]\nname = \"pi1\"\nport = 50052\ndata_dir = \"/data\"\n\n[cluster]\nname = \
             \"garden\"\nexpect = 3\n",
        ),
        (
            "timing",
            "[timing]\nheartbeat_ms = 200\nelection_min_ms = 1000\nelection_max_ms = \
             2000\n[limits]\nmax_uploads = 4\n",
        ),
        (
            "mistakes",
            "port = 1\n[nod]\nname = 3\n[cluster]\nnmae = \"x\"\nexpect = \"3\"\n[storage]\nlog_keep_mib = \
             -1\n",
        ),
        ("no_toml", "[node\nname = \"\\u{0}\n"),
    ];
    for (name, text) in files {
        put("config_file", name, text.as_bytes());
    }
}

pub fn http() {
    let form = |content_type: &str, form: &str| {
        [&prefixed(content_type.as_bytes()), &[6][..], form.as_bytes()].concat()
    };
    let file =
        "Content-Disposition: form-data; name=\"file\"; filename=\"a.jpg\"\r\nContent-Type: image/jpeg";
    let field = "Content-Disposition: form-data; name=\"camera\"\r\n\r\nfront";
    let whole = format!("--xyz\r\n{field}\r\n--xyz\r\n{file}\r\n\r\n\r\n--xy\r\n--xyz--\r\n");
    put("http_form", "file", &form("", &whole));
    put("http_form", "cut", &form("", &whole[..whole.len() - 9]));
    put("http_form", "two_files", &form("", &format!("--xyz\r\n{file}\r\n\r\n1\r\n{whole}")));
    put("http_form", "long_head", &form("", &whole.replace("camera", "\0\0\0\0\0\0")));
    let type_of_browser = "multipart/form-data; charset=utf-8; boundary=\"a b\"";
    put("http_form", "other_boundary", &form(type_of_browser, &whole.replace("--xyz", "--a b")));

    let signature = "0".repeat(64);
    let signed = format!("5;chunk-signature={signature}\r\nhello\r\n0;chunk-signature={signature}\r\n\r\n");
    put("http_chunks", "signed", &[&[1, 6], signed.as_bytes()].concat());
    put("http_chunks", "unsigned", b"\0\x06b\r\nhello world\r\n0\r\nx-amz-checksum-crc32:DUoRhQ==\r\n\r\n");
    put("http_chunks", "endless", b"\0\x06ffffffffffff\r\nhello");
    put("http_chunks", "too_long", b"\x01\x06100001;chunk-signature=0\r\nhello");
    put("http_chunks", "read_otherwise_by_s3s", b"\x01\x0640000000 \r\nhello");

    let by = |names: &str| format!("AWS4-HMAC-SHA256 Credential=a/b, SignedHeaders={names}, Signature=0");
    let heads = [
        (
            "password",
            "/cams/a%20b.jpg\nAuthorization: Basic aWQ6c2VjcmV0\nContent-Type: image/jpeg".to_owned(),
        ),
        ("signed", format!("/cams/1\nauthorization: {}\nx-amz-date: 1", by("host;x-amz-date"))),
        ("signed_less", format!("/cams/1\nauthorization: {}\nx-amz-acl: 1", by("host"))),
        (
            "address",
            "/cams/1?X-Amz-SignedHeaders=host%3Bx-amz-acl&X-Amz-Signature=0\nx-amz-acl: 1".to_owned(),
        ),
        (
            "address_of_version_2",
            "/cams/1?AWSAccessKeyId=id&Expires=1&Signature=0\nrange: bytes=0-1".to_owned(),
        ),
        ("page", "/cams/1\nhost: pi1.local:50080\norigin: http://PI1.local:50080".to_owned()),
        ("foreign_page", "/cams/1\nhost: pi1.local\nsec-fetch-site: cross-site\norigin: http://a".to_owned()),
        ("file", "/cams/ä\ncontent-encoding: aws-chunked, gzip\nx-amz-meta-note: schön".to_owned()),
    ];
    heads.iter().for_each(|(name, head)| put("http_head", name, head.as_bytes()));
}

pub fn ftp() {
    let dialogues: [(&str, &[u8]); 6] = [
        ("camera", b"USER id\r\nPASS secret\r\nTYPE I\r\nALLO 9\r\nPASV\r\nSTOR a.tmp\r\nRNFR a.tmp\r\nRNTO a.jpg\r\nQUIT\r\n"),
        ("active", b"PORT 127,0,0,1,200,1\r\nEPRT |2|::1|2000|\r\nEPSV 1\r\nREST 5\r\nAPPE a\r\n"),
        ("listing", b"FEAT\r\nOPTS MLST type;size;\r\nOPTS UTF8 ON\r\nLIST -la -- a\r\nMLSD\r\n"),
        ("abort", b"\xff\xf4\xff\xf2ABOR\r\n\xff\xfd\x03NOOP\n\xff\xf4"),
        ("untidy", b"\r\n\0 cwd caf\xe9\0\n\rSTOR\r\n\r\n"),
        ("long", b"RNFR \x01\x01\x01\x01\x01\r\nDELE \x01\x01\x01\x01\r\n"),
    ];
    for (name, dialogue) in dialogues {
        put("ftp_commands", name, &[&prefixed(&[0, 6, 2]), dialogue].concat());
    }
}

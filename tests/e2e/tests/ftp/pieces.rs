//! A file that is or may be incomplete gets a free name and replaces nothing, until it is completed.

use std::io::Write;

use e2e::Noise;

use super::protocol::{Ftp, one_node};
use super::video;

/// A JPEG without an end marker whose pixels the node cannot count, because it is progressive.
fn progressive(seed: u64, bytes: u64) -> Vec<u8> {
    let scan: Vec<u8> = Noise::new(seed, bytes).into_bytes().iter().map(|byte| byte & 0x7f).collect();
    [&b"\xff\xd8\xff\xc2\0\x0b\x08\0\x10\0\x10\x01\x01\x11\0\xff\xda\0\x02"[..], &scan].concat()
}

fn avi(seed: u64, bytes: u64) -> Vec<u8> {
    let length = (bytes as u32 + 4).to_le_bytes();
    [&b"RIFF"[..], &length, b"AVI ", &Noise::new(seed, bytes).into_bytes()].concat()
}

fn free_name(reply: &str) -> &str {
    reply.split_once("stored as ").expect("the reply has a free name").1
}

/// Uploads a piece, and returns its free name.
#[track_caller]
fn send_piece(ftp: &mut Ftp, line: &str, bytes: &[u8], code: u16) -> String {
    ftp.transfer(line, 150).write_all(bytes).unwrap();
    free_name(&ftp.expect(code)).into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn piece_takes_no_name_until_it_is_completed() {
    let (cluster, writer) = one_node("ftp-pieces").await;
    let adder = cluster.access_key("adder", &["--role", "add", "--prefix", "cams/"]).await;
    let mut owner = Ftp::login(&cluster, &writer);

    for (key, may_replace) in [(&writer, true), (&adder, false)] {
        for size in [3_000, 300_000] {
            let jpeg = [&progressive(1, size)[..], b"\xff\xd9"].concat();
            for (name, file, code) in
                [("a.mp4", video(1, size), 226), ("a.avi", avi(1, size), 226), ("a.jpg", jpeg, 426)]
            {
                let mut ftp = Ftp::login(&cluster, key);
                for client in [&mut ftp, &mut owner] {
                    client.command(&format!("CWD /{may_replace}-{size}-{name}"), 250);
                }
                let [store, append, retrieve] = ["STOR", "APPE", "RETR"].map(|verb| format!("{verb} {name}"));
                let third = file.len() / 3;
                let older = vec![7; 2 * file.len()];
                if may_replace {
                    owner.upload(&store, &older);
                }

                // The session continues its piece, whatever has the name.
                send_piece(&mut ftp, &store, &file[..third], code);
                assert_eq!(ftp.command(&format!("SIZE {name}"), 213), format!("213 {third}"));
                let piece = send_piece(&mut ftp, &append, &file[third..2 * third], code);
                assert!(owner.download(&format!("RETR {piece}")) == file[..2 * third]);
                if may_replace {
                    assert!(owner.download(&retrieve) == older);
                } else {
                    owner.command(&format!("SIZE {name}"), 550);
                }

                ftp.command(&format!("REST {third}"), 350);
                ftp.upload(&store, &file[third..]);
                assert!(owner.download(&retrieve) == file);
                assert_eq!(owner.download("NLST"), format!("{name}\r\n").as_bytes());

                // Neither renaming a piece nor cleaning up after it touches the complete file.
                send_piece(&mut ftp, "STOR tmp", &file[..third], code);
                ftp.command("RNFR tmp", 350);
                let renamed = ftp.command(&format!("RNTO {name}"), 250);
                ftp.command(&format!("DELE {name}"), 250);
                assert!(owner.download(&retrieve) == file);
                assert!(owner.download(&format!("RETR {}", free_name(&renamed))) == file[..third]);
            }
        }
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn jpeg_is_kept_unless_it_is_known_to_lack_pixels() {
    const WITHOUT_EOI_MAX_BYTES: usize = 16 << 20;
    let (cluster, key) = one_node("ftp-doubtful").await;
    let mut ftp = Ftp::login(&cluster, &key);
    let baseline = thumbnails::encode(64, &[[200, 100, 50]; 64 * 64]);
    let pixels = &baseline[..baseline.len() - 2];

    ftp.upload_ending("STOR a.jpg", &pixels[..pixels.len() - 1], 426);
    ftp.upload_ending("STOR a.jpg", &progressive(1, 0), 426);
    assert_eq!(ftp.download("NLST"), b"");

    let too_large = [pixels, &vec![0; WITHOUT_EOI_MAX_BYTES]].concat();
    let files = [
        ("STOR a.jpg", [pixels, b"trailer"].concat()),
        ("STOR a.jpg", too_large),
        // A camera that always uses APPE sends one picture after another.
        ("APPE b.jpg", progressive(1, 100_000)),
        ("APPE b.jpg", progressive(2, 100_000)),
    ];
    for (name, file) in files.map(|(line, file)| (send_piece(&mut ftp, line, &file, 426), file)) {
        assert!(ftp.download(&format!("RETR {name}")) == file, "{name}");
    }
}

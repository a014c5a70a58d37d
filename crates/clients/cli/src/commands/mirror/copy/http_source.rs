//! Lets rclone read one large file over HTTP, on loopback and under a secret path. From a pipe, rclone would
//! neither keep the file's time nor check whether its name is taken.
//!
//! The last byte is held back until the file is verified, so rclone never receives a wrong file completely.

use std::{io, time::Duration};

use proto::v1::WrittenFile;
use time::{OffsetDateTime, format_description::well_known::Rfc2822};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy, duplex},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::commands::mirror::remote::RcloneResult;
use client::{Client, Error, Sink};

const REQUEST_MAX_BYTES: u64 = 16 << 10;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const BUFFER_BYTES: usize = 256 << 10;

/// Serves `file` while `read` runs, and returns the result of `read`. That gets the URL of a folder in which
/// every name leads to this file.
pub async fn serve(
    client: &Client,
    file: &WrittenFile,
    read: impl AsyncFnOnce(&str) -> Result<RcloneResult, Error>,
) -> Result<RcloneResult, Error> {
    let serve_error = |error| Error::file("cannot offer a file to rclone", error);
    let mut secret = [0; 16];
    getrandom::fill(&mut secret).map_err(|error| serve_error(io::Error::other(error.to_string())))?;
    let path = format!("/{}/", hex::encode(secret));
    let listener = TcpListener::bind("127.0.0.1:0").await.map_err(serve_error)?;
    let url = format!("http://{}{path}", listener.local_addr().map_err(serve_error)?);

    let modified = client.modified(&file.key).await?.unwrap_or_else(|| {
        std::time::UNIX_EPOCH + Duration::from_millis(file.written.unwrap_or_default().ms)
    });
    let date = OffsetDateTime::from(modified).format(&Rfc2822).unwrap_or_default().replace("+0000", "GMT");
    let head = format!(
        "HTTP/1.1 200 OK\r\ncontent-length: {}\r\nlast-modified: {date}\r\nconnection: close\r\n\r\n",
        file.size
    );

    let respond_to_all = async {
        loop {
            let (connection, _) = listener.accept().await?;
            let _rclone_reports_it = respond(client, file, connection, &path, &head).await;
        }
    };
    tokio::select! {
        run = read(&url) => run,
        failed = respond_to_all => Result::<RcloneResult, io::Error>::map_err(failed, serve_error),
    }
}

/// Answers one request with `head`, followed for a GET by the file, which must not be empty. Closes the
/// connection without a response if the request is outside the secret `path`, or asks for a range.
async fn respond(
    client: &Client,
    file: &WrittenFile,
    mut connection: TcpStream,
    path: &str,
    head: &str,
) -> io::Result<()> {
    let mut request = String::new();
    let mut reader = BufReader::new((&mut connection).take(REQUEST_MAX_BYTES));
    while !request.ends_with("\r\n\r\n")
        && timeout(REQUEST_TIMEOUT, reader.read_line(&mut request)).await?? > 0
    {}
    let (method, target) = request.split_once(' ').unwrap_or_default();
    // After an error, rclone asks for the remaining range, and would mistake the file's beginning for it.
    if !target.starts_with(path) || request.to_ascii_lowercase().contains("\nrange:") {
        return Ok(());
    }

    connection.write_all(head.as_bytes()).await?;
    if method != "GET" {
        return Ok(());
    }

    let (writer, mut reader) = duplex(BUFFER_BYTES);
    let download = async {
        let result = client.download(&file.key, &mut Sink::stream("rclone", writer), &mut |_, _| {}).await;
        let is_same = result.is_ok_and(|meta| meta.is_some_and(|meta| meta.modify_revision == file.revision));
        is_same.then_some(()).ok_or(io::ErrorKind::InvalidData.into())
    };
    let all_but_last = async {
        copy(&mut (&mut reader).take(file.size - 1), &mut connection).await?;
        let last = reader.read_u8().await?;
        // Drain the pipe so that the download can finish: the key may have a larger value by now.
        copy(&mut reader, &mut tokio::io::sink()).await.map(|_| last)
    };
    let ((), last) = tokio::try_join!(download, all_but_last)?;
    connection.write_u8(last).await
}

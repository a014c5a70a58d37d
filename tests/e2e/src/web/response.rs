//! An HTTP response.

use std::fmt;
use std::io::{self, ErrorKind};

use bytes::Bytes;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};

/// How much of a body is shown when a test fails.
const SHOWN_MAX_BYTES: usize = 2_000;

#[derive(Clone, Debug)]
pub struct Response {
    pub status: u16,
    /// The headers, with their names in lower case.
    pub headers: Vec<(String, String)>,
    pub body: Bytes,
}

impl Response {
    /// Reads one response to the end of its body. `method` is that of the request. A truncated response is an
    /// error.
    pub(super) async fn read(mut reader: impl AsyncBufRead + Unpin, method: &str) -> io::Result<Response> {
        loop {
            let mut response = read_head(&mut reader).await?;
            // Skip `100 Continue`.
            if response.status >= 200 {
                if method != "HEAD" && !matches!(response.status, 204 | 304) {
                    response.body = response.read_body(&mut reader).await?.into();
                }
                return Ok(response);
            }
        }
    }

    /// Reads the body as the headers announce it: in chunks, by its length, or until the connection closes.
    async fn read_body(&self, reader: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Vec<u8>> {
        let mut body = Vec::new();
        if self.header("transfer-encoding").is_some_and(|encoding| encoding == "chunked") {
            loop {
                let size_line = read_line(reader).await?;
                let size_hex = size_line.split(';').next().unwrap_or("").trim();
                let bytes = usize::from_str_radix(size_hex, 16)
                    .map_err(|_| malformed("a chunk without its length"))?;
                if bytes == 0 {
                    // Skip the trailers.
                    while !read_line(reader).await?.is_empty() {}
                    return Ok(body);
                }
                append(&mut body, bytes as u64, reader).await?;
                read_line(reader).await?;
            }
        }

        match self.header("content-length") {
            Some(length) => {
                let bytes = length.parse().map_err(|_| malformed("a length that is no number"))?;
                append(&mut body, bytes, reader).await?;
            }
            None => drop(reader.read_to_end(&mut body).await?),
        }
        Ok(body)
    }

    /// Returns the value of the first header with this lower-case name.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The text of each XML element of this name in the body.
    pub fn elements(&self, name: &str) -> Vec<String> {
        let (start, end) = (format!("<{name}>"), format!("</{name}>"));
        let text = self.text();
        let after = text.split(start.as_str()).skip(1);
        after.map(|rest| rest.split(end.as_str()).next().unwrap_or_default().to_owned()).collect()
    }

    /// The status, followed by the S3 error code if there is one: `404 NoSuchKey`.
    pub fn verdict(&self) -> String {
        let code = if self.status >= 300 { self.elements("Code").pop() } else { None };
        [self.status.to_string()].into_iter().chain(code).collect::<Vec<_>>().join(" ")
    }

    /// Checks that the response has this verdict, such as `200` or `404 NoSuchKey`.
    #[track_caller]
    pub fn expect(self, verdict: &str) -> Response {
        assert_eq!(self.verdict(), verdict, "{self}");
        self
    }

    /// Like [`expect`](Response::expect), but accepts several results. A bare status matches any error code.
    #[track_caller]
    pub fn expect_one_of(self, verdicts: &[&str]) -> Response {
        let actual = self.verdict();
        let is_match = |verdict: &&str| actual == *verdict || actual.split(' ').next() == Some(*verdict);
        assert!(verdicts.iter().any(is_match), "instead of {verdicts:?} came {self}");
        self
    }
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.status)?;
        for (name, value) in &self.headers {
            writeln!(f, "{name}: {value}")?;
        }
        let shown = &self.body[..self.body.len().min(SHOWN_MAX_BYTES)];
        write!(f, "\n{} ({} bytes)", String::from_utf8_lossy(shown), self.body.len())
    }
}

/// Reads the status line and the headers. The returned response has an empty body.
async fn read_head(reader: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Response> {
    let status_line = read_line(reader).await?;
    let status = status_line.split(' ').nth(1).and_then(|status| status.parse().ok());
    let status = status.ok_or_else(|| malformed(&format!("no answer of HTTP: {status_line}")))?;

    let mut headers = Vec::new();
    loop {
        let line = read_line(reader).await?;
        if line.is_empty() {
            return Ok(Response { status, headers, body: Bytes::new() });
        }
        let (name, value) = line.split_once(':').ok_or_else(|| malformed("a header without a name"))?;
        headers.push((name.to_lowercase(), value.trim().to_owned()));
    }
}

/// Reads a line, and returns it without its CRLF. A line that lacks the CRLF is an error.
async fn read_line(reader: &mut (impl AsyncBufRead + Unpin)) -> io::Result<String> {
    let mut line = String::new();
    reader.read_line(&mut line).await?;
    let complete = line.strip_suffix("\r\n").map(str::to_owned);
    complete.ok_or_else(cut_off)
}

/// Appends exactly `bytes` bytes to `body`. Avoids `resize`, because zeroing memory is very slow in
/// unoptimized code.
async fn append(body: &mut Vec<u8>, bytes: u64, reader: &mut (impl AsyncBufRead + Unpin)) -> io::Result<()> {
    body.reserve(usize::try_from(bytes).map_err(|_| malformed("a length that fits into no memory"))?);
    match reader.take(bytes).read_to_end(body).await? as u64 {
        read if read == bytes => Ok(()),
        _ => Err(cut_off()),
    }
}

fn cut_off() -> io::Error {
    io::Error::new(ErrorKind::UnexpectedEof, "the answer was cut off")
}

fn malformed(what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(text: &str) -> io::Result<Response> {
        Response::read(text.as_bytes(), "GET").await
    }

    #[tokio::test]
    async fn reads_exactly_one_response() {
        let response =
            read("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabcd").await;
        assert_eq!(response.unwrap().text(), "abc");
        let chunked =
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n1;x\r\nd\r\n0\r\n\r\n";
        assert_eq!(read(chunked).await.unwrap().text(), "abcd");
        assert!(read(&chunked[..chunked.len() - 9]).await.is_err());
        assert!(read("HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nab").await.is_err());
        assert!(read("").await.is_err());
    }

    #[tokio::test]
    async fn parses_s3_error_code() {
        let body = "<Error><Code>NoSuchKey</Code><Key>a</Key></Error>";
        let text = format!("HTTP/1.1 404 Not Found\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let response = read(&text).await.unwrap();
        assert_eq!(
            (response.verdict().as_str(), response.elements("Key")),
            ("404 NoSuchKey", vec!["a".into()])
        );
    }
}

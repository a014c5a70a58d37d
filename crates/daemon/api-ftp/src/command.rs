//! Parses the bytes of a control connection into commands (RFC 959, 2428 and 3659), without any I/O.
//!
//! - Every line that is not blank becomes exactly one request, however the network has split the input. A
//!   line that cannot be parsed is a request too, so it gets its reply and the session continues.
//! - No input causes a panic, and [`LINE_MAX_BYTES`] bounds the memory for a line.

use std::{
    collections::VecDeque,
    mem,
    net::{IpAddr, SocketAddr},
};

/// The longest line that is accepted. It must have room for the path of a file.
pub const LINE_MAX_BYTES: usize = 4 << 10;
/// The attributes of a file that MLST and MLSD can show. RFC 3659 calls them facts.
pub const FACTS: [&str; 3] = ["type", "size", "modify"];
/// Telnet's escape byte, "interpret as command".
const IAC: u8 = 0xff;
/// The Telnet commands from `WILL` to `DONT` are followed by an option byte.
const WILL: u8 = 0xfb;
const DONT: u8 = 0xfe;

/// One parsed line of the control connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The line's first word in upper case, for the log. Empty unless that word consists of at most four
    /// letters, because any other word might be a secret.
    pub verb: String,
    pub command: Command,
}

/// An FTP command with its argument.
///
/// Paths are as the client sent them; an empty one is the working directory. Bytes that are not UTF-8 have
/// become U+FFFD, which no name may contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    User(String),
    Pass(String),
    Rein,
    Quit,
    Feat,
    /// OPTS MLST, with those of its facts that are among [`FACTS`].
    SelectFacts(Vec<&'static str>),
    /// An unknown, unsupported or malformed command, with the code and text of its reply.
    Invalid(u16, &'static str, Cancels),
    /// A command that changes nothing and always gets this reply, even before the login.
    Fixed(u16, &'static str),
    Pwd,
    Cwd(String),
    Cdup,
    Mkd(String),
    Rmd(String),
    Dele(String),
    Rnfr(String),
    Rnto(String),
    Size(String),
    Mdtm(String),
    Mlst(String),
    Stat(String),
    Pasv,
    /// EPSV, with the network protocol if the client names one: 1 for IPv4, 2 for IPv6.
    Epsv(Option<u8>),
    EpsvAll,
    /// PORT or EPRT.
    Port(SocketAddr),
    Rest(u64),
    Abor,
    Transfer(Transfer),
}

/// The pending state that an invalid command discards, as it would if it failed during execution. Otherwise
/// the next command would use a rename source, offset or data port that was meant for an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cancels {
    Nothing,
    Rename,
    Offset,
    DataPort,
    OffsetAndDataPort,
}

/// A command that needs a data connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transfer {
    Retr(String),
    Stor(String),
    Appe(String),
    Stou,
    List(ListFormat, String),
}

/// The format of a listing's lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListFormat {
    /// LIST: like the output of `ls -l`.
    Long,
    /// NLST: only the names.
    Names,
    /// MLSD: machine-readable facts before each name.
    Facts,
}

/// Splits incoming bytes into lines, and queues the parsed requests until they are executed.
#[derive(Debug, Default)]
pub struct Decoder {
    /// The incomplete last line. One byte more than the limit marks it as too long.
    line: Vec<u8>,
    queue: VecDeque<Request>,
}

impl Decoder {
    /// Consumes received bytes, and queues a request for each line that they complete.
    pub fn push(&mut self, bytes: &[u8]) {
        for byte in bytes {
            match byte {
                // Clients that end their lines twice, or with NUL, expect no reply to that.
                b'\n' | b'\r' | b'\0' | b' ' | b'\t' if self.line.is_empty() => {}
                b'\n' => self.queue.push_back(Request::parse(&mem::take(&mut self.line))),
                _ if self.line.len() <= LINE_MAX_BYTES => self.line.push(*byte),
                _ => {}
            }
        }
    }

    pub fn pop(&mut self) -> Option<Request> {
        self.queue.pop_front()
    }

    pub fn queued(&self) -> impl ExactSizeIterator<Item = &Command> {
        self.queue.iter().map(|request| &request.command)
    }

    /// Returns how many bytes of the incomplete last line are buffered.
    pub fn held_bytes(&self) -> usize {
        self.line.len()
    }

    /// Whether the incomplete last line may become ABOR. Clients send that in up to three segments, and TCP
    /// can hold the later ones back until after the end of the data connection.
    pub fn has_partial_abort(&self) -> bool {
        !self.line.is_empty() && b"ABOR\r".starts_with(&without_telnet(&self.line).to_ascii_uppercase())
    }
}

impl Request {
    /// Parses a line, given without its line feed.
    fn parse(line: &[u8]) -> Request {
        let text = String::from_utf8_lossy(without_telnet(line));
        let text = text.trim_end_matches(['\r', '\0']);

        // Further spaces are part of a name (RFC 3659, section 2.2).
        let (verb, argument) = text.split_once(' ').unwrap_or((text, ""));
        let is_verb = verb.len() <= 4 && verb.bytes().all(|byte| byte.is_ascii_alphabetic());
        let verb = if is_verb { verb.to_ascii_uppercase() } else { String::new() };

        let command = if line.len() > LINE_MAX_BYTES {
            invalid(&verb, 500, "The line is too long")
        } else {
            Command::parse(&verb, argument)
        };
        Request { verb, command }
    }
}

impl Command {
    /// Parses the argument of `verb`, which must be in upper case.
    fn parse(verb: &str, argument: &str) -> Command {
        use self::{Command::*, Transfer::*};

        let text = argument.to_owned();
        let keyword = argument.trim().to_ascii_uppercase();
        let reject = |code, why| invalid(verb, code, why);
        let with_path = |command: fn(String) -> Command| match argument {
            "" => reject(501, "This command needs a path"),
            path => command(path.to_owned()),
        };
        let list = |format| Command::Transfer(List(format, without_options(argument).to_owned()));

        match (verb, keyword.as_str()) {
            ("USER", _) => User(argument.trim().to_owned()),
            ("PASS", _) => Pass(text),
            ("REIN", _) => Rein,
            ("QUIT" | "BYE", _) => Quit,
            ("FEAT", _) => Feat,
            ("PWD" | "XPWD", _) => Pwd,
            ("CWD" | "XCWD", _) => with_path(Cwd),
            ("CDUP" | "XCUP", _) => Cdup,
            ("MKD" | "XMKD", _) => with_path(Mkd),
            ("RMD" | "XRMD", _) => with_path(Rmd),
            ("DELE", _) => with_path(Dele),
            ("RNFR", _) => with_path(Rnfr),
            ("RNTO", _) => with_path(Rnto),
            ("SIZE", _) => with_path(Size),
            ("MDTM", _) => with_path(Mdtm),
            ("MLST", _) => Mlst(text),
            ("STAT", _) => Stat(without_options(argument).to_owned()),
            ("PASV", _) => Pasv,
            ("EPSV", "") => Epsv(None),
            ("EPSV", "ALL") => EpsvAll,
            ("EPSV", number) => number.parse().map_or(reject(501, "Malformed protocol"), |n| Epsv(Some(n))),
            ("PORT", address) => parse_port(address).map_or(reject(501, "Malformed address"), Port),
            ("EPRT", address) => {
                parse_extended_port(address).map_or_else(|(code, why)| reject(code, why), Port)
            }
            ("REST", offset) => offset.parse().map_or(reject(501, "REST needs a number of bytes"), Rest),
            ("ABOR", _) => Abor,
            ("RETR", _) => with_path(|path| Command::Transfer(Retr(path))),
            ("STOR", _) => with_path(|path| Command::Transfer(Stor(path))),
            ("APPE", _) => with_path(|path| Command::Transfer(Appe(path))),
            ("STOU", _) => Command::Transfer(Stou),
            ("LIST", _) => list(ListFormat::Long),
            ("NLST", _) => list(ListFormat::Names),
            ("MLSD", _) => Command::Transfer(List(ListFormat::Facts, text)),
            // Dahua's cameras hang up if ALLO gets 202.
            ("NOOP" | "ALLO" | "PBSZ", _) | ("MODE", "S") | ("STRU", "F") | ("PROT", "C") => Fixed(200, "OK"),
            ("TYPE", kind) if kind.starts_with(['A', 'I', 'L']) => Fixed(200, "Always in binary mode"),
            ("TYPE", _) => reject(504, "Only TYPE A, I and L are supported"),
            ("MODE" | "STRU", _) => reject(504, "Only MODE S and STRU F are supported"),
            ("OPTS", option) => match option.split_once(' ').unwrap_or((option, "")) {
                ("UTF8", "" | "ON") => Fixed(200, "Always in UTF-8 mode"),
                ("UTF8", "OFF") => reject(504, "Always in UTF-8 mode"),
                ("MLST", names) => {
                    let is_named = |fact: &&str| names.split(';').any(|name| name.eq_ignore_ascii_case(fact));
                    SelectFacts(FACTS.into_iter().filter(is_named).collect())
                }
                _ => reject(501, "Unknown option"),
            },
            ("SYST", _) => Fixed(215, "UNIX Type: L8"),
            ("HELP", _) => Fixed(214, "This is rusty-kv; FEAT lists the extensions"),
            ("AUTH" | "PROT" | "CCC", _) => reject(502, "TLS is not supported; turn encryption off"),
            // lftp's `mirror` sends this after each file. With `--verbose`, a refusal makes it fail.
            ("SITE", site) if site.starts_with("CHMOD ") => Fixed(200, "Ignored; files have no modes"),
            ("ACCT" | "SITE" | "SMNT", _) => reject(502, "Command not implemented"),
            _ => reject(500, "Unknown command"),
        }
    }

    /// Returns the command's path as the client sent it; empty if the command has none.
    pub fn path(&self) -> &str {
        use self::{Command::*, Transfer::*};
        match self {
            Cwd(path) | Mkd(path) | Rmd(path) | Dele(path) | Rnfr(path) | Rnto(path) => path,
            Size(path) | Mdtm(path) | Mlst(path) | Stat(path) => path,
            Command::Transfer(Retr(path) | Stor(path) | Appe(path) | List(_, path)) => path,
            _ => "",
        }
    }
}

/// Builds the `Command::Invalid` for `verb`, with the pending state that it cancels.
fn invalid(verb: &str, code: u16, why: &'static str) -> Command {
    let cancels = match verb {
        "RNFR" | "RNTO" => Cancels::Rename,
        "REST" => Cancels::Offset,
        "PORT" | "EPRT" | "PASV" | "EPSV" => Cancels::DataPort,
        "RETR" | "STOR" | "APPE" | "STOU" => Cancels::OffsetAndDataPort,
        _ => Cancels::Nothing,
    };
    Command::Invalid(code, why, cancels)
}

/// Parses the argument of PORT, such as `192,168,1,7,200,1`.
fn parse_port(argument: &str) -> Option<SocketAddr> {
    let numbers: Vec<u8> =
        argument.split(',').map(|number| number.trim().parse().ok()).collect::<Option<_>>()?;
    let [a, b, c, d, high, low] = numbers[..] else { return None };
    Some(SocketAddr::from(([a, b, c, d], u16::from_be_bytes([high, low]))))
}

/// Parses the argument of EPRT, such as `|1|192.168.1.7|51201|`, with any delimiter (RFC 2428, section 2).
/// The error is the code and text of the reply.
fn parse_extended_port(argument: &str) -> Result<SocketAddr, (u16, &'static str)> {
    let malformed = (501, "Malformed address");
    let fields: Vec<&str> = argument.split(argument.chars().next().ok_or(malformed)?).collect();
    let ["", protocol, address, port, ""] = fields[..] else { return Err(malformed) };

    match (protocol, address.parse(), port.parse()) {
        ("1", Ok(address @ IpAddr::V4(_)), Ok(port)) | ("2", Ok(address @ IpAddr::V6(_)), Ok(port)) => {
            Ok(SocketAddr::new(address, port))
        }
        ("1" | "2", ..) => Err(malformed),
        _ => Err((522, "Network protocol not supported, use (1,2)")),
    }
}

/// Strips the Telnet signals before a command, such as IP and Synch before ABOR.
///
/// Clients omit parts of these signals, so every leading non-ASCII byte is stripped. Later ones are kept,
/// because they belong to a name in another encoding.
fn without_telnet(mut line: &[u8]) -> &[u8] {
    loop {
        line = match line {
            [IAC, WILL..=DONT, _, rest @ ..] | [0x80..=0xff, rest @ ..] => rest,
            _ => return line,
        };
    }
}

/// Strips the options of `ls`, such as `-la`, that clients put before a path.
fn without_options(mut argument: &str) -> &str {
    while argument.starts_with('-') {
        let (option, rest) = argument.split_once(' ').unwrap_or((argument, ""));
        argument = rest;
        if option == "--" {
            break;
        }
    }
    argument
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(bytes: &[u8]) -> Decoder {
        let mut decoder = Decoder::default();
        decoder.push(bytes);
        decoder
    }

    fn commands(bytes: &[u8]) -> Vec<Command> {
        decoded(bytes).queued().cloned().collect()
    }

    #[test]
    fn arguments() {
        let list = |path: &str| Command::Transfer(Transfer::List(ListFormat::Long, path.into()));
        for (line, command) in [
            (&b"stor  a b.jpg \r\n"[..], Command::Transfer(Transfer::Stor(" a b.jpg ".into()))),
            (b"DELE caf\xe9\xff\xf4\n", Command::Dele("caf\u{fffd}\u{fffd}\u{fffd}".into())),
            (b"LIST -l -a day 1\r\n", list("day 1")),
            (b"LIST -- -a\r\n", list("-a")),
            (b"LIST -la\r\n", list("")),
            (b"site chmod 644 a.jpg\r\n", Command::Fixed(200, "Ignored; files have no modes")),
            (b"REST 12\r\n", Command::Rest(12)),
            (b"PORT 127,0,0,1,4,1\r\n", Command::Port("127.0.0.1:1025".parse().unwrap())),
            (b"EPRT !2!::1!1025!\r\n", Command::Port("[::1]:1025".parse().unwrap())),
            (b"OPTS mlst Size;perm;type;\r\n", Command::SelectFacts(vec!["type", "size"])),
            (b"\r\n\0 pwd\0\r\n\r\n\0", Command::Pwd),
        ] {
            assert_eq!(commands(line), [command]);
        }

        for line in
            ["CWD \n", "STOR\n", "REST -1\n", "PORT 127,0,0,1,256,1\n", "EPRT |1|::1|1025|\n", "EPRT\n"]
        {
            assert!(matches!(commands(line.as_bytes())[..], [Command::Invalid(501, ..)]), "{line}");
        }
    }

    #[test]
    fn abort_is_seen_from_its_first_byte() {
        for line in [&b"ABOR\r\n"[..], b"abor\n", b"\xff\xf4\xff\xf2ABOR\r\n", b"\xff\xf4\xf2ABOR\r\n"] {
            assert_eq!(commands(line), [Command::Abor]);
            assert!((1..line.len()).all(|end| decoded(&line[..end]).has_partial_abort()), "{line:?}");
        }

        for other in [&b""[..], b"NOOP\r\n", b"QU", b"\0", b"\xff\xf4\xff\xf2ST"] {
            assert!(!decoded(other).has_partial_abort(), "{other:?}");
        }
    }

    /// Known commands between lines of noise, cut at random.
    #[test]
    fn each_line_is_one_command() {
        let known = [
            (&b"\xff\xf4\xff\xf2ABOR\r\n"[..], Command::Abor),
            (b"\xff\xfd\x03QUIT\r\n", Command::Quit),
            (b"DELE ABOR\n", Command::Dele("ABOR".into())),
        ];
        let noise: [&[u8]; 12] =
            [b"STOR", b"LIST ", b"REST ", b" ", b"-", b"--", b"\r", b"\0", b"\xff", b"\xfb", b"\xc3", b"9"];

        for seed in 1..=500_u64 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut input = Vec::new();
            let mut expected = Vec::new();
            for _ in 0..20 {
                if let Some((line, command)) = known.get(random.usize(..2 * known.len())) {
                    input.extend_from_slice(line);
                    expected.push(Some(command));
                    continue;
                }
                let words = if random.usize(..50) == 0 { LINE_MAX_BYTES } else { random.usize(..8) };
                input.push(b'X');
                (0..words).for_each(|_| input.extend_from_slice(noise[random.usize(..noise.len())]));
                input.push(b'\n');
                expected.push(None);
            }

            let mut decoder = Decoder::default();
            let mut rest = &input[..];
            while !rest.is_empty() {
                let (chunk, after) = rest.split_at(random.usize(1..=rest.len().min(40)));
                decoder.push(chunk);
                assert!(decoder.line.len() <= LINE_MAX_BYTES + 1, "seed {seed}");
                rest = after;
            }

            assert_eq!(decoder.queue, decoded(&input).queue, "seed {seed}");
            assert_eq!(decoder.queue.len(), expected.len(), "seed {seed}");
            for (actual, expected) in decoder.queued().zip(expected) {
                assert!(
                    expected.map_or(*actual != Command::Abor, |command| actual == command),
                    "seed {seed}"
                );
            }
        }
    }

    #[test]
    fn long_line_is_not_truncated() {
        let line = format!("RNFR {}\r\nPWD\r\n", "a".repeat(LINE_MAX_BYTES));
        let too_long = Command::Invalid(500, "The line is too long", Cancels::Rename);
        assert_eq!(commands(line.as_bytes()), [too_long, Command::Pwd]);
    }

    #[test]
    fn secrets_are_not_offered_to_the_log() {
        for (line, verb) in [("pass secret\n", "PASS"), ("USER secret\n", "USER"), ("secret\n", "")] {
            let request = decoded(line.as_bytes()).pop().unwrap();
            assert_eq!((request.verb.as_str(), request.command.path()), (verb, ""));
        }
    }
}

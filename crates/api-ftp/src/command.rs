//! Turns the bytes of a control connection into commands (RFC 959, 2428 and 3659). Pure.
//!
//! - Every line becomes exactly one command, wherever the network has cut the input. A line that cannot be
//!   parsed is a command too, so it gets its reply and the session goes on.
//! - No input causes a panic, and at most [`LINE_MAX_BYTES`] of a line are kept.

use std::{collections::VecDeque, mem};

/// The longest command has the path of a file.
const LINE_MAX_BYTES: usize = 4 << 10;
/// Telnet's "interpret as command", and the commands that are followed by an option: WILL to DONT.
const IAC: u8 = 0xff;
const WILL: u8 = 0xfb;
const DONT: u8 = 0xfe;

/// Paths are as the client sent them; an empty one is the working directory. Bytes that are not UTF-8 have
/// become U+FFFD, which no name may contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    User(String),
    Pass(String),
    Quit,
    Feat,
    /// Changes nothing, and always has this reply, also before the login.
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
    Epsv,
    Rest(u64),
    Abor,
    Transfer(Transfer),
}

/// A command that needs a data connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transfer {
    Retr(String),
    Stor(String),
    Appe(String),
    Stou,
    List(Format, String),
}

/// The lines of a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// LIST: as `ls -l` prints them.
    Long,
    /// NLST.
    Names,
    /// MLSD.
    Facts,
}

/// The commands that have arrived and are not executed yet.
#[derive(Debug, Default)]
pub struct Decoder {
    /// The incomplete last line. One byte more than the limit marks it as too long.
    line: Vec<u8>,
    queue: VecDeque<Command>,
}

impl Decoder {
    pub fn push(&mut self, bytes: &[u8]) {
        for byte in bytes {
            match byte {
                b'\n' => self.queue.push_back(Command::parse(&mem::take(&mut self.line))),
                _ if self.line.len() <= LINE_MAX_BYTES => self.line.push(*byte),
                _ => {}
            }
        }
    }

    pub fn pop(&mut self) -> Option<Command> {
        self.queue.pop_front()
    }

    pub fn queued(&self) -> &VecDeque<Command> {
        &self.queue
    }

    /// Whether the incomplete last line may become ABOR. Clients send that in up to three segments, and TCP
    /// can hold the later ones back until after the end of the data connection.
    pub fn has_partial_abort(&self) -> bool {
        !self.line.is_empty() && b"ABOR\r".starts_with(&without_telnet(&self.line).to_ascii_uppercase())
    }
}

impl Command {
    /// `line`: without its line feed.
    fn parse(line: &[u8]) -> Command {
        use self::{Command::*, Transfer::*};
        if line.len() > LINE_MAX_BYTES {
            return Fixed(500, "The line is too long");
        }
        let line = String::from_utf8_lossy(without_telnet(line));
        let line = line.trim_end_matches('\r');
        // Further spaces are part of a name (RFC 3659, section 2.2).
        let (verb, argument) = line.split_once(' ').unwrap_or((line, ""));
        let (text, keyword) = (argument.to_owned(), argument.trim().to_ascii_uppercase());
        let with_path = |command: fn(String) -> Command| match argument {
            "" => Fixed(501, "This command needs a path"),
            path => command(path.to_owned()),
        };
        match (verb.to_ascii_uppercase().as_str(), keyword.as_str()) {
            ("USER", _) => User(text),
            ("PASS", _) => Pass(text),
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
            ("EPSV", "ALL") => Fixed(200, "OK"),
            ("EPSV", _) => Epsv,
            ("REST", offset) => offset.parse().map_or(Fixed(501, "REST needs a number of bytes"), Rest),
            ("ABOR", _) => Abor,
            ("RETR", _) => with_path(|path| Command::Transfer(Retr(path))),
            ("STOR", _) => with_path(|path| Command::Transfer(Stor(path))),
            ("APPE", _) => with_path(|path| Command::Transfer(Appe(path))),
            ("STOU", _) => Command::Transfer(Stou),
            ("LIST", _) => Command::Transfer(List(Format::Long, without_options(argument).to_owned())),
            ("NLST", _) => Command::Transfer(List(Format::Names, text)),
            ("MLSD", _) => Command::Transfer(List(Format::Facts, text)),
            ("NOOP" | "ALLO" | "PBSZ", _) | ("MODE", "S") | ("STRU", "F") => Fixed(200, "OK"),
            ("TYPE", _) => Fixed(200, "Always in binary mode"),
            ("MODE" | "STRU", _) => Fixed(504, "Only MODE S and STRU F are supported"),
            ("OPTS", "UTF8" | "UTF8 ON") => Fixed(200, "Always in UTF-8 mode"),
            ("OPTS", "UTF8 OFF") => Fixed(504, "Always in UTF-8 mode"),
            ("OPTS", _) => Fixed(501, "Unknown option"),
            ("SYST", _) => Fixed(215, "UNIX Type: L8"),
            ("HELP", _) => Fixed(214, "This is rusty-kv; FEAT lists the extensions"),
            ("AUTH" | "PROT" | "CCC", _) => Fixed(502, "TLS is not supported; turn encryption off"),
            ("PORT" | "EPRT", _) => Fixed(502, "Active mode is not supported; use passive mode (PASV)"),
            ("ACCT" | "SITE", _) => Fixed(502, "Command not implemented"),
            _ => Fixed(500, "Unknown command"),
        }
    }
}

/// Skips Telnet signals before a command, such as IP and Synch before ABOR. Clients leave out parts of them,
/// so every byte beyond ASCII counts. Later ones stay: they belong to a name in another encoding.
fn without_telnet(mut line: &[u8]) -> &[u8] {
    loop {
        line = match line {
            [IAC, WILL..=DONT, _, rest @ ..] | [0x80..=0xff, rest @ ..] => rest,
            _ => return line,
        };
    }
}

/// Clients pass options of `ls`, such as `-la`, before the path.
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

    /// Xorshift; a number below `bound`.
    fn random(state: &mut u64, bound: usize) -> usize {
        *state ^= *state << 13;
        *state ^= *state >> 7;
        *state ^= *state << 17;
        (*state % bound as u64) as usize
    }

    #[test]
    fn arguments() {
        let list = |path: &str| Command::Transfer(Transfer::List(Format::Long, path.into()));
        for (line, command) in [
            (&b"stor  a b.jpg \r\n"[..], Command::Transfer(Transfer::Stor(" a b.jpg ".into()))),
            (b"DELE caf\xe9\xff\xf4\n", Command::Dele("caf\u{fffd}\u{fffd}\u{fffd}".into())),
            (b"LIST -l -a day 1\r\n", list("day 1")),
            (b"LIST -- -a\r\n", list("-a")),
            (b"LIST -la\r\n", list("")),
            (b"REST 12\r\n", Command::Rest(12)),
        ] {
            assert_eq!(decoded(line).queue, [command]);
        }
        for line in ["CWD \r\n", "STOR\r\n", "REST -1\r\n", "OPTS MLST type;\r\n"] {
            assert!(matches!(decoded(line.as_bytes()).pop(), Some(Command::Fixed(501, _))), "{line}");
        }
    }

    #[test]
    fn abort_is_seen_from_its_first_byte() {
        for line in [&b"ABOR\r\n"[..], b"abor\n", b"\xff\xf4\xff\xf2ABOR\r\n", b"\xff\xf4\xf2ABOR\r\n"] {
            assert_eq!(decoded(line).queue, [Command::Abor]);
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
            let state = &mut seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let (mut input, mut expected) = (Vec::new(), Vec::new());
            for _ in 0..20 {
                if let Some((line, command)) = known.get(random(state, 2 * known.len())) {
                    input.extend_from_slice(line);
                    expected.push(Some(command));
                    continue;
                }
                let words = if random(state, 50) == 0 { LINE_MAX_BYTES } else { random(state, 8) };
                (0..words).for_each(|_| input.extend_from_slice(noise[random(state, noise.len())]));
                input.push(b'\n');
                expected.push(None);
            }
            let (mut decoder, mut rest) = (Decoder::default(), &input[..]);
            while !rest.is_empty() {
                let (chunk, after) = rest.split_at(1 + random(state, rest.len().min(40)));
                decoder.push(chunk);
                assert!(decoder.line.len() <= LINE_MAX_BYTES + 1, "seed {seed}");
                rest = after;
            }
            assert_eq!(decoder.queue, decoded(&input).queue, "seed {seed}");
            assert_eq!(decoder.queue.len(), expected.len(), "seed {seed}");
            for (found, expected) in decoder.queue.iter().zip(expected) {
                assert!(expected.map_or(*found != Command::Abor, |command| found == command), "seed {seed}");
            }
        }
    }

    #[test]
    fn long_line_is_not_truncated() {
        let line = format!("DELE {}\r\nPWD\r\n", "a".repeat(LINE_MAX_BYTES));
        assert_eq!(
            decoded(line.as_bytes()).queue,
            [Command::Fixed(500, "The line is too long"), Command::Pwd]
        );
    }
}

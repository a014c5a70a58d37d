//! The commands of one connection, executed one after the other. Each gets exactly one final reply, and a
//! failed one leaves the session usable.

use std::{io, mem, net::IpAddr, sync::Arc, time::Duration};

use store::now;
use tokio::{
    net::TcpStream,
    time::{Instant, sleep_until},
};
use tokio_stream::StreamExt as _;

use crate::{
    command::{Command, Format, Transfer},
    control::{Control, Reply, send},
    data::DataPort,
    error::FtpError,
    lines,
    login::Login,
    lookup, modify,
    paths::Path,
    session::{Session, User},
    upload::{Mode, Upload},
};

const GREETING: &str = "rusty-kv: log in with the id of an access key and its secret";
const FEATURES: &str = "Extensions supported:\nEPSV\nMDTM\nMLSD\nMLST\nREST STREAM\nSIZE\nUTF8\nEND";
/// From the greeting until the login, whatever the client sends.
const LOGIN_TIMEOUT_MS: u64 = 30_000;
const IDLE_TIMEOUT_MS: u64 = 300_000;

struct Connection {
    session: Arc<Session>,
    control: Control,
    login: Login,
    user: Option<User>,
    /// The working directory, as an absolute path.
    cwd: String,
    data_port: Option<DataPort>,
    /// From REST, for the next file.
    offset: u64,
    rename_from: Option<Path>,
}

/// Serves a client until it leaves or times out, or the node stops. An error concerns only this client.
pub async fn run(session: Session, socket: TcpStream) -> io::Result<()> {
    let node = session.server.store.node().clone();
    let mut connection = Connection {
        session: Arc::new(session),
        control: Control::new(socket)?,
        login: Login::default(),
        user: None,
        cwd: "/".into(),
        data_port: None,
        offset: 0,
        rename_from: None,
    };
    let mut deadline = Instant::now() + Duration::from_millis(LOGIN_TIMEOUT_MS);
    let mut reply = Reply::new(220, GREETING);
    loop {
        connection.control.reply(&reply).await?;
        if matches!(reply.code, 221 | 421) {
            return Ok(());
        }
        if connection.user.is_some() {
            deadline = Instant::now() + Duration::from_millis(IDLE_TIMEOUT_MS);
        }
        let command = tokio::select! {
            biased;
            () = node.stopped() => Some(Command::Fixed(421, "The node is shutting down")),
            () = sleep_until(deadline) => Some(Command::Fixed(421, "Timeout")),
            command = connection.control.next() => command,
        };
        let Some(command) = command else { return Ok(()) };
        reply = connection.execute(command).await.unwrap_or_else(Reply::from);
    }
}

impl Connection {
    async fn execute(&mut self, command: Command) -> Result<Reply, FtpError> {
        let session = self.session.clone();
        Ok(match command {
            Command::Fixed(code, text) => Reply::new(code, text),
            Command::Feat => Reply::new(211, FEATURES),
            Command::Quit => Reply::new(221, "Bye"),
            Command::User(_) | Command::Pass(_) if self.user.is_some() => {
                Reply::new(503, "Already logged in; open a new connection for another access key")
            }
            Command::User(id) => {
                self.login.user(id);
                Reply::new(331, "Password required")
            }
            Command::Pass(secret) => {
                self.user = Some(self.login.pass(&session, secret).await?);
                Reply::new(230, "Logged in")
            }
            Command::Pwd => Reply::new(257, quoted(&self.resolve("")?)),
            Command::Cwd(path) => {
                let target = self.resolve(&path)?;
                lookup::enter(session, self.user()?, target.clone()).await?;
                self.cwd = target.path().to_owned();
                Reply::new(250, "OK")
            }
            Command::Cdup => {
                self.cwd = self.resolve("..")?.path().to_owned();
                Reply::new(250, "OK")
            }
            Command::Mkd(path) => {
                let target = self.resolve(&path)?;
                modify::make_folder(session, self.user()?, target.clone()).await?;
                Reply::new(257, format!("{} created", quoted(&target)))
            }
            Command::Rmd(path) => {
                modify::remove_folder(session, self.user()?, self.resolve(&path)?).await?;
                Reply::new(250, "Removed")
            }
            Command::Dele(path) => {
                modify::delete(session, self.user()?, self.resolve(&path)?).await?;
                Reply::new(250, "Deleted")
            }
            Command::Rnfr(path) => {
                // If this fails, RNTO must not rename the file of an earlier RNFR.
                self.rename_from = None;
                let target = self.resolve(&path)?;
                lookup::facts(session, self.user()?, target.clone()).await?;
                self.rename_from = Some(target);
                Reply::new(350, "Ready for RNTO")
            }
            Command::Rnto(path) => {
                let user = self.user()?;
                let from = self.rename_from.take().ok_or_else(|| FtpError::new(503, "send RNFR first"))?;
                let renamed = async { modify::rename(session, user, from, self.resolve(&path)?).await };
                renamed.await.inspect_err(|error| self.log(error))?;
                Reply::new(250, "Renamed")
            }
            Command::Size(path) => {
                let facts = lookup::facts(session, self.user()?, self.resolve(&path)?).await?;
                Reply::new(213, facts.size.to_string())
            }
            Command::Mdtm(path) => {
                let facts = lookup::facts(session, self.user()?, self.resolve(&path)?).await?;
                Reply::new(213, lines::timestamp(facts.written))
            }
            Command::Mlst(path) => {
                let target = self.resolve(&path)?;
                let facts = lookup::facts(session, self.user()?, target.clone()).await?;
                let line = lines::line(Format::Facts, target.path(), &facts, now());
                Reply::new(250, format!("Listing\n{line}\nEnd"))
            }
            Command::Stat(path) if path.is_empty() => {
                Reply::new(211, format!("Logged in as {}", self.user()?.key.id))
            }
            Command::Stat(path) => {
                let listing = lookup::list(session, self.user()?, self.resolve(&path)?).await?;
                Reply::new(213, format!("Status\n{}End", lines::listing(Format::Long, &listing, now())))
            }
            Command::Pasv => {
                let (address, port) = self.passive().await?;
                let IpAddr::V4(address) = address else { return Err(FtpError::new(425, "IPv6 needs EPSV")) };
                let ([a, b, c, d], [high, low]) = (address.octets(), port.to_be_bytes());
                Reply::new(227, format!("Entering Passive Mode ({a},{b},{c},{d},{high},{low})"))
            }
            Command::Epsv => {
                let (_, port) = self.passive().await?;
                Reply::new(229, format!("Entering Extended Passive Mode (|||{port}|)"))
            }
            Command::Rest(offset) => {
                self.user()?;
                self.offset = offset;
                Reply::new(350, format!("Restarting at {offset}"))
            }
            // The transfer that it was for has had its own reply.
            Command::Abor => {
                (self.data_port, self.offset) = (None, 0);
                Reply::new(226, "No transfer is in progress")
            }
            Command::Transfer(transfer) => {
                self.transfer(transfer).await?;
                Reply::new(226, "Transfer complete")
            }
        })
    }

    fn user(&self) -> Result<User, FtpError> {
        self.user.clone().ok_or_else(|| FtpError::new(530, "log in first"))
    }

    fn resolve(&self, path: &str) -> Result<Path, FtpError> {
        self.user()?.root.resolve(&self.cwd, path).ok_or_else(FtpError::bad_name)
    }

    /// For a failure that the operator should know of: a camera shows it to nobody.
    fn log(&self, error: &FtpError) {
        let id = self.user.as_ref().map_or("", |user| &user.key.id);
        self.session.server.log_failure(id, self.session.from, &error.why);
    }

    async fn passive(&mut self) -> Result<(IpAddr, u16), FtpError> {
        self.user()?;
        self.data_port = None;
        let address = self.control.local_addr().map_err(|_| FtpError::broken())?;
        let (data_port, port) = DataPort::passive(&self.session, address).await?;
        self.data_port = Some(data_port);
        Ok((address.ip().to_canonical(), port))
    }

    /// The data port serves one command, also one that fails: the client may have sent bytes for it.
    async fn transfer(&mut self, transfer: Transfer) -> Result<(), FtpError> {
        let (session, user) = (self.session.clone(), self.user()?);
        let port = self.data_port.take().ok_or_else(|| FtpError::new(425, "send PASV or EPSV first"))?;
        let (path, mode) = match transfer {
            Transfer::List(format, path) => {
                let listing = lookup::list(session, user, self.resolve(&path)?).await?;
                let text = lines::listing(format, &listing, now());
                let mut data = self.open(port, "Sending the listing").await?;
                let sending =
                    async { send(&mut data, text.as_bytes()).await.map_err(|_| FtpError::broken()) };
                return self.control.abortable(sending).await;
            }
            Transfer::Retr(path) => return self.download(port, &path).await,
            Transfer::Stor(path) => (path, Mode::Replace),
            Transfer::Appe(path) => (path, Mode::Append),
            Transfer::Stou => (unique_name()?, Mode::Unique),
        };
        self.upload(port, &path, mode).await.inspect_err(|error| self.log(error))
    }

    /// Sends the preliminary reply, and waits for the data connection.
    async fn open(&mut self, port: DataPort, text: &str) -> Result<TcpStream, FtpError> {
        // A camera that has left may have sent a complete picture all the same.
        let _ = self.control.reply(&Reply::new(150, text)).await;
        self.control.abortable(port.open()).await
    }

    async fn download(&mut self, port: DataPort, path: &str) -> Result<(), FtpError> {
        let offset = mem::take(&mut self.offset);
        let opened = lookup::open(self.session.clone(), self.user()?, self.resolve(path)?, offset);
        let mut chunks = opened.await?;
        let mut data = self.open(port, "Sending the file").await?;
        let sending = async {
            while let Some(chunk) = chunks.next().await {
                send(&mut data, &chunk?).await.map_err(|_| FtpError::broken())?;
            }
            Ok(())
        };
        self.control.abortable(sending).await
    }

    async fn upload(&mut self, port: DataPort, path: &str, mode: Mode) -> Result<(), FtpError> {
        if mem::take(&mut self.offset) > 0 {
            return Err(FtpError::not_resumable());
        }
        let session = self.session.clone();
        let upload = Upload::prepare(&session, &self.user()?, &self.resolve(path)?, mode).await?;
        let data = self.open(port, if mode == Mode::Unique { path } else { "Ready for the file" }).await?;
        upload.store(&session, data, &mut self.control).await
    }
}

/// A path in a reply 257 (RFC 959, appendix II).
fn quoted(target: &Path) -> String {
    format!("\"{}\"", target.path().replace('"', "\"\""))
}

fn unique_name() -> Result<String, FtpError> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| FtpError::new(451, error.to_string()))?;
    Ok(hex::encode(bytes))
}

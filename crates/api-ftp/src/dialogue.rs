//! The commands of one connection, executed one after the other. Each gets exactly one final reply, and a
//! failed one leaves the session usable.

use std::{io, mem, net::IpAddr, sync::Arc, time::Duration};

use node::clock::now;
use tokio::{
    net::TcpStream,
    time::{Instant, sleep_until},
};

use crate::{
    changing,
    command::{Command, Format, Transfer},
    control::{Control, Reply, send},
    data::DataPort,
    lines,
    login::{Guest, Login},
    looking,
    paths::Spot,
    refusal::Refusal,
    session::Session,
    storing::{Mode, Upload},
};

const GREETING: &str = "rusty-kv: log in with the id of an access key and its secret";
const FEATURES: &str = "Extensions supported:\nEPSV\nMDTM\nMLSD\nMLST\nREST STREAM\nSIZE\nUTF8\nEND";
/// From the greeting until the login, whatever the client sends.
const LOGIN_TIMEOUT_MS: u64 = 30_000;
const IDLE_TIMEOUT_MS: u64 = 300_000;

struct Dialogue {
    session: Arc<Session>,
    control: Control,
    login: Login,
    guest: Option<Guest>,
    /// The working directory, as an absolute path.
    cwd: String,
    data_port: Option<DataPort>,
    /// From REST, for the next file.
    offset: u64,
    rename_from: Option<Spot>,
}

/// Serves a client until it leaves or times out, or the node stops. An error concerns only this client.
pub async fn run(session: Session, socket: TcpStream) -> io::Result<()> {
    let node = session.door.node.clone();
    let mut dialogue = Dialogue {
        session: Arc::new(session),
        control: Control::new(socket)?,
        login: Login::default(),
        guest: None,
        cwd: "/".into(),
        data_port: None,
        offset: 0,
        rename_from: None,
    };
    let mut deadline = Instant::now() + Duration::from_millis(LOGIN_TIMEOUT_MS);
    let mut reply = Reply::new(220, GREETING);
    loop {
        dialogue.control.reply(&reply).await?;
        if matches!(reply.code, 221 | 421) {
            return Ok(());
        }
        if dialogue.guest.is_some() {
            deadline = Instant::now() + Duration::from_millis(IDLE_TIMEOUT_MS);
        }
        let command = tokio::select! {
            biased;
            () = node.stopped() => Some(Command::Fixed(421, "The node is shutting down")),
            () = sleep_until(deadline) => Some(Command::Fixed(421, "Timeout")),
            command = dialogue.control.next() => command,
        };
        let Some(command) = command else { return Ok(()) };
        reply = dialogue.execute(command).await.unwrap_or_else(Reply::from);
    }
}

impl Dialogue {
    async fn execute(&mut self, command: Command) -> Result<Reply, Refusal> {
        let session = self.session.clone();
        Ok(match command {
            Command::Fixed(code, text) => Reply::new(code, text),
            Command::Feat => Reply::new(211, FEATURES),
            Command::Quit => Reply::new(221, "Bye"),
            Command::User(_) | Command::Pass(_) if self.guest.is_some() => {
                Reply::new(503, "Already logged in; open a new connection for another access key")
            }
            Command::User(id) => {
                self.login.user(id);
                Reply::new(331, "Password required")
            }
            Command::Pass(secret) => {
                self.guest = Some(self.login.pass(&session, secret).await?);
                Reply::new(230, "Logged in")
            }
            Command::Pwd => Reply::new(257, quoted(&self.spot("")?)),
            Command::Cwd(path) => {
                let spot = self.spot(&path)?;
                looking::enter(session, self.guest()?, spot.clone()).await?;
                self.cwd = spot.path().to_owned();
                Reply::new(250, "OK")
            }
            Command::Cdup => {
                self.cwd = self.spot("..")?.path().to_owned();
                Reply::new(250, "OK")
            }
            Command::Mkd(path) => {
                let spot = self.spot(&path)?;
                changing::make_folder(session, self.guest()?, spot.clone()).await?;
                Reply::new(257, format!("{} created", quoted(&spot)))
            }
            Command::Rmd(path) => {
                changing::remove_folder(session, self.guest()?, self.spot(&path)?).await?;
                Reply::new(250, "Removed")
            }
            Command::Dele(path) => {
                changing::delete(session, self.guest()?, self.spot(&path)?).await?;
                Reply::new(250, "Deleted")
            }
            Command::Rnfr(path) => {
                // If this fails, RNTO must not rename the file of an earlier RNFR.
                self.rename_from = None;
                let spot = self.spot(&path)?;
                looking::facts(session, self.guest()?, spot.clone()).await?;
                self.rename_from = Some(spot);
                Reply::new(350, "Ready for RNTO")
            }
            Command::Rnto(path) => {
                let guest = self.guest()?;
                let from = self.rename_from.take().ok_or_else(|| Refusal::new(503, "send RNFR first"))?;
                let renamed = async { changing::rename(session, guest, from, self.spot(&path)?).await };
                renamed.await.inspect_err(|refusal| self.log(refusal))?;
                Reply::new(250, "Renamed")
            }
            Command::Size(path) => {
                let facts = looking::facts(session, self.guest()?, self.spot(&path)?).await?;
                Reply::new(213, facts.size.to_string())
            }
            Command::Mdtm(path) => {
                let facts = looking::facts(session, self.guest()?, self.spot(&path)?).await?;
                Reply::new(213, lines::timestamp(facts.written))
            }
            Command::Mlst(path) => {
                let spot = self.spot(&path)?;
                let facts = looking::facts(session, self.guest()?, spot.clone()).await?;
                let line = lines::line(Format::Facts, spot.path(), &facts, now());
                Reply::new(250, format!("Listing\n{line}\nEnd"))
            }
            Command::Stat(path) if path.is_empty() => {
                Reply::new(211, format!("Logged in as {}", self.guest()?.visitor.key.id))
            }
            Command::Stat(path) => {
                let listing = looking::list(session, self.guest()?, self.spot(&path)?).await?;
                Reply::new(213, format!("Status\n{}End", lines::listing(Format::Long, &listing, now())))
            }
            Command::Pasv => {
                let (address, port) = self.passive().await?;
                let IpAddr::V4(address) = address else { return Err(Refusal::new(425, "IPv6 needs EPSV")) };
                let ([a, b, c, d], [high, low]) = (address.octets(), port.to_be_bytes());
                Reply::new(227, format!("Entering Passive Mode ({a},{b},{c},{d},{high},{low})"))
            }
            Command::Epsv => {
                let (_, port) = self.passive().await?;
                Reply::new(229, format!("Entering Extended Passive Mode (|||{port}|)"))
            }
            Command::Rest(offset) => {
                self.guest()?;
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

    fn guest(&self) -> Result<Guest, Refusal> {
        self.guest.clone().ok_or_else(|| Refusal::new(530, "log in first"))
    }

    fn spot(&self, path: &str) -> Result<Spot, Refusal> {
        self.guest()?.root.spot(&self.cwd, path).ok_or_else(Refusal::bad_name)
    }

    /// For a failure that the operator should know of: a camera shows it to nobody.
    fn log(&self, refusal: &Refusal) {
        let id = self.guest.as_ref().map_or("", |guest| &guest.visitor.key.id);
        self.session.door.tell(id, self.session.from, &refusal.why);
    }

    async fn passive(&mut self) -> Result<(IpAddr, u16), Refusal> {
        self.guest()?;
        self.data_port = None;
        let address = self.control.local_addr().map_err(|_| Refusal::broken())?;
        let (data_port, port) = DataPort::passive(&self.session, address).await?;
        self.data_port = Some(data_port);
        Ok((address.ip().to_canonical(), port))
    }

    /// The data port serves one command, also one that fails: the client may have sent bytes for it.
    async fn transfer(&mut self, transfer: Transfer) -> Result<(), Refusal> {
        let (session, guest) = (self.session.clone(), self.guest()?);
        let port = self.data_port.take().ok_or_else(|| Refusal::new(425, "send PASV or EPSV first"))?;
        let (path, mode) = match transfer {
            Transfer::List(format, path) => {
                let listing = looking::list(session, guest, self.spot(&path)?).await?;
                let text = lines::listing(format, &listing, now());
                let mut data = self.open(port, "Sending the listing").await?;
                let sending = async { send(&mut data, text.as_bytes()).await.map_err(|_| Refusal::broken()) };
                return self.control.abortable(sending).await;
            }
            Transfer::Retr(path) => return self.download(port, &path).await,
            Transfer::Stor(path) => (path, Mode::Replace),
            Transfer::Appe(path) => (path, Mode::Append),
            Transfer::Stou => (unique_name()?, Mode::Unique),
        };
        self.upload(port, &path, mode).await.inspect_err(|refusal| self.log(refusal))
    }

    /// Sends the preliminary reply, and waits for the data connection.
    async fn open(&mut self, port: DataPort, text: &str) -> Result<TcpStream, Refusal> {
        // A camera that has left may have sent a complete picture all the same.
        let _ = self.control.reply(&Reply::new(150, text)).await;
        self.control.abortable(port.open()).await
    }

    async fn download(&mut self, port: DataPort, path: &str) -> Result<(), Refusal> {
        let offset = mem::take(&mut self.offset);
        let opened = looking::open(self.session.clone(), self.guest()?, self.spot(path)?, offset);
        let (mut chunks, mut left) = opened.await?;
        let mut data = self.open(port, "Sending the file").await?;
        let sending = async {
            while let Some(chunk) = chunks.recv().await {
                let chunk = chunk?;
                send(&mut data, &chunk).await.map_err(|_| Refusal::broken())?;
                left = left.saturating_sub(chunk.len() as u64);
            }
            if left == 0 { Ok(()) } else { Err(Refusal::new(451, "the value ended too early")) }
        };
        self.control.abortable(sending).await
    }

    async fn upload(&mut self, port: DataPort, path: &str, mode: Mode) -> Result<(), Refusal> {
        if mem::take(&mut self.offset) > 0 {
            return Err(Refusal::not_resumable());
        }
        let session = self.session.clone();
        let upload = Upload::prepare(&session, &self.guest()?, &self.spot(path)?, mode).await?;
        let data = self.open(port, if mode == Mode::Unique { path } else { "Ready for the file" }).await?;
        upload.store(&session, data, &mut self.control).await
    }
}

/// A path in a reply 257 (RFC 959, appendix II).
fn quoted(spot: &Spot) -> String {
    format!("\"{}\"", spot.path().replace('"', "\"\""))
}

fn unique_name() -> Result<String, Refusal> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| Refusal::new(451, error.to_string()))?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}

//! Executes the commands of one connection, in order. Each gets exactly one final reply. A failed command is
//! logged, and leaves the session usable unless its reply is 421.
//!
//! Some commands prepare a later one: REST sets an offset, RNFR the source of a rename, and PASV, EPSV, PORT
//! and EPRT a data port. The next command of the matching kind consumes that state even if it fails, except
//! that a rejected listing or download leaves the data port. Other commands may come in between.

use std::{
    io, mem,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use store::now;
use tokio::{
    net::TcpStream,
    time::{Instant, sleep_until},
};
use tokio_stream::StreamExt as _;

use crate::{
    command::{Cancels, Command, FACTS, ListFormat, Request, Transfer},
    control::{ControlConnection, Reply, send},
    data::DataPort,
    error::FtpError,
    list_format,
    listing::PAGE_ENTRIES_MAX,
    login::Login,
    lookup, modify,
    paths::FtpPath,
    rejections::RejectedCommand,
    session::{Session, User},
    session_files::SessionFiles,
    upload::{PreparedUpload, UnfinishedJpeg, UploadMode},
};

const GREETING: &str = "rusty-kv: log in with the id of an access key and its secret";
/// The time from the greeting within which a client must log in. Other commands do not extend it.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

struct Connection {
    session: Arc<Session>,
    control: ControlConnection,
    login: Login,
    state: LoginState,
}

/// The part of a connection's state that is reset when the user logs out.
struct LoginState {
    /// `None` until PASS has succeeded.
    user: Option<User>,
    /// The working directory, as an absolute path.
    cwd: String,
    data_port: Option<DataPort>,
    /// Set by EPSV ALL, after which PASV, PORT and EPRT are refused.
    is_epsv_only: bool,
    /// The offset from REST, at which the next upload or download starts.
    offset: u64,
    /// The path from RNFR, and whether it is a folder.
    rename_from: Option<(FtpPath, bool)>,
    /// The facts that MLST and MLSD show, as selected by OPTS MLST.
    facts: Vec<&'static str>,
    /// The last truncated JPEG, which a later upload may continue.
    unfinished: Option<UnfinishedJpeg>,
    has_last_upload_failed: bool,
}

impl LoginState {
    fn new() -> LoginState {
        LoginState {
            user: None,
            cwd: "/".into(),
            data_port: None,
            is_epsv_only: false,
            offset: 0,
            rename_from: None,
            facts: FACTS.to_vec(),
            unfinished: None,
            has_last_upload_failed: false,
        }
    }
}

/// Serves a client until it leaves or times out, or the node stops. An error concerns only this client.
pub async fn run(session: Session, socket: TcpStream) -> io::Result<()> {
    let node = session.server.store.node().clone();
    let mut connection = Connection::new(session, socket)?;
    let mut deadline = Instant::now() + LOGIN_TIMEOUT;
    let mut reply = Reply::new(220, GREETING);

    loop {
        connection.control.reply(&reply).await?;
        if matches!(reply.code, 221 | 421) {
            return Ok(());
        }

        // A timeout or a shutdown becomes a command with the reply 421, which ends this loop.
        let on_timeout = match connection.state.user {
            Some(_) => {
                deadline = Instant::now() + IDLE_TIMEOUT;
                Command::Fixed(421, "Timeout")
            }
            None => Command::Invalid(421, "No login in time", Cancels::Nothing),
        };
        let synthetic_request = |command| Some(Request { verb: String::new(), command });
        let request = tokio::select! {
            biased;
            () = node.stopped() => synthetic_request(Command::Fixed(421, "The node is shutting down")),
            () = sleep_until(deadline) => synthetic_request(on_timeout),
            request = connection.control.next() => request,
        };
        let Some(Request { verb, command }) = request else { return Ok(()) };

        let path = command.path().to_owned();
        let result = connection.execute(command).await;
        reply = result.unwrap_or_else(|error| connection.reject(&verb, &path, error));
    }
}

/// Rejects a client beyond the limit on connections, with a reply that lets it retry.
pub async fn turn_away(session: Session, socket: TcpStream) -> io::Result<()> {
    let mut connection = Connection::new(session, socket)?;
    let reply = connection.reject("", "", FtpError::new(421, "too many connections; try again later"));
    connection.control.reply(&reply).await
}

impl Connection {
    fn new(session: Session, socket: TcpStream) -> io::Result<Connection> {
        let session = Arc::new(session);
        let control = ControlConnection::new(socket)?;
        Ok(Connection { session, control, login: Login::default(), state: LoginState::new() })
    }

    /// Executes one command, including its transfer if it has one, and returns its final reply.
    async fn execute(&mut self, command: Command) -> Result<Reply, FtpError> {
        let session = self.session.clone();
        if let Some(unfinished) = &mut self.state.unfinished {
            unfinished.expire(Instant::now());
        }

        Ok(match command {
            Command::Fixed(code, text) => Reply::new(code, text),
            Command::Invalid(code, why, cancels) => {
                self.cancel(cancels);
                return Err(FtpError::new(code, why));
            }
            Command::Feat => Reply::new(211, features(&self.state.facts)),
            Command::SelectFacts(facts) => {
                let names: String = facts.iter().map(|fact| format!("{fact};")).collect();
                self.state.facts = facts;
                Reply::new(200, format!("MLST OPTS {names}"))
            }
            Command::Quit => Reply::new(221, "Bye"),
            Command::Rein => {
                self.log_out();
                Reply::new(220, GREETING)
            }
            Command::User(id) => {
                if self.state.user.is_some() {
                    self.log_out();
                }
                self.login.user(&session, id).await?;
                Reply::new(331, "Password required")
            }
            Command::Pass(_) if self.state.user.is_some() => Reply::new(230, "Already logged in"),
            Command::Pass(secret) => {
                self.state.user = Some(self.login.pass(&session, secret).await?);
                Reply::new(230, "Logged in")
            }

            Command::Pwd => Reply::new(257, quoted(&self.resolve("")?)),
            Command::Cwd(path) => {
                let target = self.resolve(&path)?;
                lookup::enter(session, self.user()?, target.clone()).await?;
                self.state.cwd = target.path().to_owned();
                Reply::new(250, "OK")
            }
            Command::Cdup => {
                self.state.cwd = self.resolve("..")?.path().to_owned();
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
                let is_deleted = modify::delete(session, self.user()?, self.resolve(&path)?).await?;
                Reply::new(250, if is_deleted { "Deleted" } else { "OK; the stored file stays" })
            }
            Command::Rnfr(path) => {
                // If this fails, RNTO must not rename the file of an earlier RNFR.
                self.state.rename_from = None;
                let target = self.resolve(&path)?;
                let facts = lookup::facts(session, self.user()?, target.clone()).await?;
                self.state.rename_from = Some((target, facts.is_folder));
                Reply::new(350, "Ready for RNTO")
            }
            Command::Rnto(path) => {
                let user = self.user()?;
                let from = self.state.rename_from.take();
                let (from, is_folder) = from.ok_or_else(|| FtpError::new(503, "send RNFR first"))?;
                let to = self.resolve(&path)?;
                let new_name = if is_folder {
                    modify::rename_folder(session, user, from, to).await?;
                    None
                } else {
                    modify::rename(session, user, from, to).await?
                };
                Reply::new(250, with_name("Renamed", new_name))
            }

            Command::Size(path) => {
                let facts = lookup::file_facts(session, self.user()?, self.resolve(&path)?).await?;
                Reply::new(213, facts.size.to_string())
            }
            Command::Mdtm(path) => {
                let facts = lookup::file_facts(session, self.user()?, self.resolve(&path)?).await?;
                Reply::new(213, list_format::timestamp(facts.written))
            }
            Command::Mlst(path) => {
                let target = self.resolve(&path)?;
                let facts = lookup::facts(session, self.user()?, target.clone()).await?;
                let line =
                    list_format::line(ListFormat::Facts, &self.state.facts, target.path(), &facts, now());
                Reply::new(250, format!("Listing\n{line}\nEnd"))
            }
            Command::Stat(path) if path.is_empty() => {
                Reply::new(211, format!("Logged in as {}", self.user()?.key.id))
            }
            Command::Stat(path) => {
                let (listing, pages) =
                    lookup::list(session, self.user()?, self.resolve(&path)?, ListFormat::Long).await?;
                if pages.has_more() {
                    let why = format!("STAT lists at most {PAGE_ENTRIES_MAX} entries; use LIST or MLSD");
                    return Err(FtpError::new(550, why));
                }
                Reply::new(
                    213,
                    format!("Status\n{}End", list_format::listing(ListFormat::Long, &[], &listing, now())),
                )
            }

            Command::Pasv => {
                let local = self.reset_data_port(false)?;
                let IpAddr::V4(address) = local.ip().to_canonical() else {
                    return Err(FtpError::new(425, "IPv6 needs EPSV"));
                };
                let [a, b, c, d] = address.octets();
                let [high, low] = self.listen(local).await?.to_be_bytes();
                Reply::new(227, format!("Entering Passive Mode ({a},{b},{c},{d},{high},{low})"))
            }
            Command::Epsv(wanted) => {
                let local = self.reset_data_port(true)?;
                let protocol = if local.ip().to_canonical().is_ipv4() { 1 } else { 2 };
                if wanted.is_some_and(|wanted| wanted != protocol) {
                    return Err(FtpError::new(
                        522,
                        format!("Network protocol not supported, use ({protocol})"),
                    ));
                }
                Reply::new(229, format!("Entering Extended Passive Mode (|||{}|)", self.listen(local).await?))
            }
            Command::EpsvAll => {
                self.state.is_epsv_only = true;
                Reply::new(200, "OK")
            }
            Command::Port(wanted) => {
                let local = self.reset_data_port(false)?;
                let client = self.control.peer_addr().map_err(|_| FtpError::broken())?;
                self.state.data_port = Some(DataPort::active(local, client, wanted)?);
                Reply::new(200, "OK")
            }

            Command::Rest(offset) => {
                self.user()?;
                self.state.offset = offset;
                Reply::new(350, format!("Restarting at {offset}"))
            }
            // An aborted transfer has already ended, with a reply of its own.
            Command::Abor => {
                self.cancel(Cancels::OffsetAndDataPort);
                Reply::new(226, "No transfer is in progress")
            }
            Command::Transfer(transfer) => {
                let new_name = self.transfer(transfer).await?;
                Reply::new(226, with_name("Transfer complete", new_name))
            }
        })
    }

    /// Returns the current user, or fails with 530 before the login.
    fn user(&self) -> Result<User, FtpError> {
        self.state.user.clone().ok_or_else(|| FtpError::new(530, "log in first"))
    }

    /// Resolves a client's path against the working directory. Fails before the login.
    fn resolve(&self, path: &str) -> Result<FtpPath, FtpError> {
        self.user()?.root.resolve(&self.state.cwd, path).ok_or_else(FtpError::bad_name)
    }

    /// Logs a failed command, and returns its reply. A failed step of an upload also counts towards the alert
    /// about refused cameras.
    fn reject(&self, verb: &str, path: &str, error: FtpError) -> Reply {
        let access_key = self.state.user.as_ref().map_or("", |user| &user.key.id);
        self.session
            .server
            .rejections
            .log(&RejectedCommand { from: self.session.from, access_key, verb, path }, &error);

        // A camera that ignores a failed upload goes on to rename or delete the missing file. The alert names
        // the last cause, which must remain that of the upload.
        let is_consequence = self.state.has_last_upload_failed && matches!(verb, "RNFR" | "RNTO" | "DELE");
        if let Some(user) = &self.state.user
            && is_step_of_upload(verb, user)
            && !is_consequence
        {
            let target = self.resolve(path).ok().and_then(|target| target.file());
            self.session.record_refusal(&user.key, target.as_ref(), &error);
        }
        error.into()
    }

    /// Resets the session, so that the next user inherits nothing, especially no rights to this user's files.
    fn log_out(&mut self) {
        self.state = LoginState::new();
        *self.session.session_files.lock().unwrap() = SessionFiles::default();
    }

    fn cancel(&mut self, cancels: Cancels) {
        let state = &mut self.state;
        match cancels {
            Cancels::Nothing => {}
            Cancels::Rename => state.rename_from = None,
            Cancels::Offset => state.offset = 0,
            Cancels::DataPort => state.data_port = None,
            Cancels::OffsetAndDataPort => (state.offset, state.data_port) = (0, None),
        }
    }

    /// Closes the data port, and checks that the client may set a new one. Returns the local address of the
    /// control connection.
    fn reset_data_port(&mut self, is_epsv: bool) -> Result<SocketAddr, FtpError> {
        self.user()?;
        self.state.data_port = None;
        if self.state.is_epsv_only && !is_epsv {
            return Err(FtpError::new(503, "only EPSV may follow EPSV ALL"));
        }
        self.control.local_addr().map_err(|_| FtpError::broken())
    }

    /// Opens a passive data port for the next transfer, and returns its number.
    async fn listen(&mut self, local: SocketAddr) -> Result<u16, FtpError> {
        let (data_port, port) = DataPort::passive(&self.session, local).await?;
        self.state.data_port = Some(data_port);
        Ok(port)
    }

    /// Runs a transfer. Returns the name of an uploaded file if it differs from the requested one.
    async fn transfer(&mut self, transfer: Transfer) -> Result<Option<String>, FtpError> {
        match transfer {
            Transfer::List(format, path) => self.list(format, &path).await.map(|()| None),
            Transfer::Retr(path) => self.download(&path).await.map(|()| None),
            Transfer::Stor(path) => self.upload(&path, UploadMode::Replace).await,
            Transfer::Appe(path) => self.upload(&path, UploadMode::Append).await,
            Transfer::Stou => self.upload(&unique_name()?, UploadMode::Unique).await,
        }
    }

    /// Opens the data connection, and sends the preliminary reply.
    async fn open_data(&mut self, port: Option<DataPort>, text: &str) -> Result<TcpStream, FtpError> {
        let port = port.ok_or_else(no_data_port)?;
        let reply = Reply::new(150, text);

        // In active mode, connect first: after the reply, the client waits for the connection and would not
        // notice a failure.
        if port.is_active() {
            let data = self.control.abortable(port.open()).await?;
            self.control.reply(&reply).await.map_err(|_| FtpError::broken())?;
            return Ok(data);
        }

        self.control.reply(&reply).await.map_err(|_| FtpError::broken())?;
        self.control.abortable(port.open()).await
    }

    /// Sends a listing, page by page. If the first lookup fails, the data port remains for the next command.
    async fn list(&mut self, format: ListFormat, path: &str) -> Result<(), FtpError> {
        let (mut page, mut pages) =
            lookup::list(self.session.clone(), self.user()?, self.resolve(path)?, format).await?;

        let port = self.state.data_port.take();
        let mut data = self.open_data(port, "Sending the listing").await?;
        let facts = &self.state.facts;
        let sending = async {
            loop {
                let text = list_format::listing(format, facts, &mem::take(&mut page), now());
                send(&mut data, text.as_bytes()).await.map_err(|_| FtpError::broken())?;
                if !pages.has_more() {
                    return Ok(());
                }
                page = pages.next().await?;
            }
        };
        self.control.abortable(sending).await
    }

    /// Sends a file, from the offset of REST on. If the lookup fails, the data port remains for the next
    /// command.
    async fn download(&mut self, path: &str) -> Result<(), FtpError> {
        let offset = mem::take(&mut self.state.offset);
        let user = self.user()?;
        if self.state.data_port.is_none() {
            return Err(no_data_port());
        }

        let opening = lookup::open(self.session.clone(), user, self.resolve(path)?, offset);
        let mut chunks = self.control.abortable(opening).await?;

        let port = self.state.data_port.take();
        let mut data = self.open_data(port, "Sending the file").await?;
        let sending = async {
            while let Some(chunk) = chunks.next().await {
                send(&mut data, &chunk?).await.map_err(|_| FtpError::broken())?;
            }
            Ok(())
        };
        self.control.abortable(sending).await
    }

    /// Receives and stores a file. Returns its name if that differs from the requested one.
    ///
    /// Even a rejected upload consumes the data port, because the client may already have sent bytes to it.
    async fn upload(&mut self, path: &str, mode: UploadMode) -> Result<Option<String>, FtpError> {
        let session = self.session.clone();
        // Cleared again once the file is stored.
        self.state.has_last_upload_failed = true;
        let port = self.state.data_port.take();
        let _in_flight = session.server.store.node().uploads().begin();
        let mode = match mem::take(&mut self.state.offset) {
            0 => mode,
            offset => UploadMode::Resume(offset),
        };

        let user = self.user()?;
        let target = self.resolve(path)?;
        let upload =
            PreparedUpload::prepare(&session, &user, &target, mode, &mut self.state.unfinished).await?;

        let data = self
            .open_data(port, if mode == UploadMode::Unique { path } else { "Ready for the file" })
            .await?;
        let new_name = upload.run(&session, data, &mut self.control, &mut self.state.unfinished).await?;
        self.state.has_last_upload_failed = false;
        Ok(new_name)
    }
}

/// Returns whether a failure of this command keeps a camera from storing its picture. Many other commands,
/// such as SIZE, fail in ordinary use.
fn is_step_of_upload(verb: &str, user: &User) -> bool {
    match verb {
        "STOR" | "STOU" | "APPE" | "RNFR" | "RNTO" => true,
        // Other roles also send these to look at pictures, or to clean up.
        "CWD" | "DELE" | "PASV" | "EPSV" | "PORT" | "EPRT" => user.only_adds(),
        _ => false,
    }
}

fn with_name(text: &str, new_name: Option<String>) -> String {
    new_name.map_or_else(|| text.into(), |name| format!("{text}; stored as {name}"))
}

fn no_data_port() -> FtpError {
    FtpError::new(425, "send PASV, EPSV, PORT or EPRT first")
}

/// Returns the text of the reply to FEAT. An asterisk marks the selected facts (RFC 3659, section 7.8).
fn features(selected: &[&str]) -> String {
    let facts =
        FACTS.map(|fact| format!("{fact}{};", if selected.contains(&fact) { "*" } else { "" })).concat();
    format!("Extensions supported:\nEPRT\nEPSV\nMDTM\nMLSD\nMLST {facts}\nREST STREAM\nSIZE\nUTF8\nEND")
}

/// Quotes a path for a 257 reply (RFC 959, appendix II).
fn quoted(target: &FtpPath) -> String {
    format!("\"{}\"", target.path().replace('"', "\"\""))
}

/// Returns a random file name, for STOU.
fn unique_name() -> Result<String, FtpError> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| FtpError::new(451, error.to_string()))?;
    Ok(hex::encode(bytes))
}

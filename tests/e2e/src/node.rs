//! One node: its process, its data directory and its log.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::fs::DirEntryExt;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use crate::binaries::binary;
use crate::kv::Kv;
use crate::lan::Namespace;
use crate::memory::Memory;
use crate::tls::TlsClient;

/// How long `stop` waits. The documented limit is five seconds; the additional time distinguishes a slow stop
/// from a hang.
const STOP_LIMIT_S: u64 = 30;
const PACKAGED_HTTP_PORT: u16 = 50_080;
const POLL_MS: u64 = 10;
const PEAK_MEMORY_MAX_BYTES: u64 = 150 << 20;
/// The free space below which a node refuses new data. It is small, so that the tests do not depend on the
/// free space on this machine's disk.
const LOW_MARK_MIB: &str = "64";
pub(crate) const METRICS_VARIABLE: &str = "RUSTY_KV_NETWORK_METRICS";

/// A node that a test can configure, start and stop repeatedly. Its process is killed on drop.
#[derive(Debug)]
pub struct Node {
    pub name: String,
    /// The host at which others reach the node.
    pub host: String,
    pub port: u16,
    /// The port for HTTP on loopback; `None` if the node does not serve it. Read at each start.
    pub http: Option<u16>,
    /// The port for FTP on loopback; `None` if the node does not serve it. Read at each start.
    pub ftp: Option<u16>,
    /// The program to run. Read at each start.
    pub program: PathBuf,
    /// A command that sets up another environment and then becomes the program by exec. Empty if there is
    /// none.
    pub launcher: Vec<String>,
    /// The network in which the node runs; `None` for that of the test.
    pub network: Option<Namespace>,
    /// The contents of the configuration file. Read at each start.
    pub config: String,
    /// Arguments in addition to the port. Read at each start.
    pub args: Vec<String>,
    /// Variables that are added to an otherwise almost empty environment. Read at each start.
    pub env: Vec<(String, String)>,
    /// The credentials that [`kv`](Node::kv) uses; `None` for a connection without encryption, as to a node
    /// of an open cluster.
    pub tls: Option<TlsClient>,
    home: PathBuf,
    data: PathBuf,
    log: PathBuf,
    process: Option<Child>,
}

/// How a node ended.
#[derive(Debug)]
pub struct Stop {
    pub status: ExitStatus,
    pub took: Duration,
}

impl Node {
    /// Prepares a node without starting it. Everything that the node writes is below `home`, unless `args`
    /// says otherwise.
    pub fn new(home: &Path, name: &str, port: u16) -> Node {
        let env = vec![("RUSTY_KV_STORAGE_LOW_MARK_MIB".into(), LOW_MARK_MIB.into())];
        Node {
            name: name.into(),
            host: "127.0.0.1".into(),
            port,
            http: None,
            ftp: None,
            program: binary("server"),
            launcher: Vec::new(),
            network: None,
            config: String::new(),
            args: Vec::new(),
            env,
            tls: None,
            home: home.into(),
            data: home.join(name),
            log: home.join(format!("{name}.log")),
            process: None,
        }
    }

    /// Prepares the process that `rusty-kv-address.service` runs beside this node, without starting it.
    pub fn address_service(&self) -> Node {
        let mut service = Node::new(&self.home, &format!("{}-address", self.name), self.port);
        let dir = service.data_dir().to_string_lossy().into_owned();
        fs::create_dir(&dir).expect("the scratch directory is writable");

        service.set_data_dir(self.data_dir());
        service.args = [self.args.clone(), vec!["--hold-address".into(), dir]].concat();
        service.network = self.network.clone();
        service.config = self.config.clone();
        service.env = self.env.clone();
        // In a PID namespace, keepalived ends with the service, however that ends.
        service.launcher = ["unshare", "--pid", "--mount-proc", "--kill-child"].map(String::from).into();
        service
    }

    /// The `host:port` at which the node serves gRPC.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// The `host:port` at which the node serves HTTP. Panics if it has neither `http` nor a board on a LAN.
    pub fn http_address(&self) -> String {
        if self.http.is_none() && self.network.is_some() {
            return format!("{}:{PACKAGED_HTTP_PORT}", self.host);
        }

        let port = self.http.unwrap_or_else(|| panic!("{} does not serve HTTP", self.name));
        format!("127.0.0.1:{port}")
    }

    /// The `host:port` at which the node serves metrics. Panics if it does not.
    pub fn metrics_address(&self) -> String {
        let address = self.env.iter().find(|(name, _)| name == METRICS_VARIABLE);
        address.unwrap_or_else(|| panic!("{} does not serve metrics", self.name)).1.clone()
    }

    /// Starts the node with its own data directory and configuration file.
    pub fn start(&mut self) {
        let config = self.home.join(format!("{}.toml", self.name));
        fs::write(&config, &self.config).expect("the scratch directory is writable");

        let mut args: Vec<String> =
            ["--data-dir", &self.data.to_string_lossy(), "--name", &self.name].map(String::from).into();
        args.extend(["--config".into(), config.to_string_lossy().into_owned()]);
        args.extend(self.http.iter().flat_map(|port| ["--http".into(), format!("127.0.0.1:{port}")]));
        args.extend(self.ftp.iter().flat_map(|port| ["--ftp".into(), format!("127.0.0.1:{port}")]));
        args.extend(self.args.clone());

        self.start_with(&args);
    }

    /// Starts the node with only the port and these arguments, in the home directory. New log lines are
    /// appended to the existing log.
    pub fn start_with(&mut self, args: &[String]) {
        assert!(self.process.is_none(), "{} runs already", self.name);

        let log = File::options()
            .create(true)
            .append(true)
            .open(&self.log)
            .expect("the scratch directory is writable");

        let mut words = self.launcher.iter().map(OsStr::new).chain([self.program.as_os_str()]);
        let mut command = Command::new(words.next().expect("a program at least"));
        command.args(words);
        command.arg("--port").arg(self.port.to_string()).args(args).current_dir(&self.home).env_clear();
        command
            .env("HOME", &self.home)
            .env("RUST_BACKTRACE", "1")
            .env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.envs(self.env.iter().map(|(name, value)| (name, value)));
        command.stdin(Stdio::null()).stdout(log.try_clone().expect("a second handle")).stderr(log);

        let child = match &self.network {
            Some(network) => network.run(|| command.spawn()),
            None => command.spawn(),
        };
        self.process = Some(child.expect("the binary starts"));
    }

    /// Sends SIGKILL and waits. Everything that exists only in the memory of the process is lost.
    pub fn kill(&mut self) {
        let mut process = self.process.take().unwrap_or_else(|| panic!("{} does not run", self.name));
        process.kill().expect("it can be killed");
        let status = process.wait().expect("it can be waited for");
        assert_eq!(
            status.signal(),
            Some(9),
            "{} had ended before it was killed; see {}",
            self.name,
            self.log.display()
        );
    }

    /// Sends SIGKILL without waiting. None of its threads runs from now on, but system calls in progress
    /// continue.
    pub fn send_kill(&self) {
        if let Some(process) = &self.process {
            kill_process(Pid::from_child(process), Signal::KILL).expect("a signal can be sent");
        }
    }

    /// Like [`kill`](Node::kill), but the node may already have ended by itself, for example because its disk
    /// failed.
    pub fn end(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    /// Sends a signal. After SIGSTOP it waits until every thread has stopped: one thread receives the signal and
    /// then stops the others, which on a busy machine keep answering until that thread is scheduled.
    pub fn signal(&self, signal: Signal) {
        let process = self.process.as_ref().unwrap_or_else(|| panic!("{} does not run", self.name));
        let pid = Pid::from_child(process);
        kill_process(pid, signal).expect("a signal can be sent");

        if signal == Signal::STOP {
            let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(pid), options).expect("the node is a child of this process");
        }
    }

    /// Asks the node to stop and waits until it has ended.
    pub fn stop(&mut self, signal: Signal) -> Stop {
        let start = Instant::now();
        self.signal(signal);
        let status = self.wait_for_end(STOP_LIMIT_S);
        Stop { status, took: start.elapsed() }
    }

    /// Waits until the node ends by itself.
    pub fn wait_for_end(&mut self, seconds: u64) -> ExitStatus {
        let deadline = Instant::now() + Duration::from_secs(seconds);
        loop {
            if let Some(status) = self.ended() {
                return status;
            }
            assert!(
                Instant::now() < deadline,
                "{} still runs after {seconds} s; see {}",
                self.name,
                self.log.display()
            );
            std::thread::sleep(Duration::from_millis(POLL_MS));
        }
    }

    /// Returns the exit status if the process has ended, but only once. `None` if the node still runs, or has
    /// no process.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.try_wait().expect("it can be waited for")?;
        self.process = None;
        Some(status)
    }

    /// Returns whether the node was started, and its end has not been observed. To notice a crash, call
    /// `ended`.
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    pub fn pid(&self) -> u32 {
        self.process.as_ref().unwrap_or_else(|| panic!("{} does not run", self.name)).id()
    }

    pub fn memory(&self) -> Memory {
        Memory::of(self.pid())
    }

    /// Checks that the peak memory of the node has stayed within what a small board can spare.
    pub fn assert_little_memory(&self) {
        self.assert_peak_memory_below(PEAK_MEMORY_MAX_BYTES);
    }

    pub fn assert_peak_memory_below(&self, max_bytes: u64) {
        let memory = self.memory();
        // Unoptimized code is several times as large as the code that runs on a board.
        let peak = if crate::binaries::is_optimized() { memory.peak } else { memory.peak - memory.code };
        println!("{}: peak memory {} MiB", self.name, peak >> 20);
        assert!(peak < max_bytes, "{}: {memory:?}", self.name);
    }

    /// Returns a client that talks only to this node, and follows no redirect to the leader.
    pub fn kv(&self) -> Kv {
        match &self.tls {
            Some(tls) => Kv::with_tls(&self.address(), tls),
            None => Kv::new(&self.address()),
        }
    }

    pub fn data_dir(&self) -> &Path {
        &self.data
    }

    /// Replaces the default data directory from the next start.
    pub fn set_data_dir(&mut self, path: &Path) {
        self.data = path.into();
    }

    /// The names of the blobs on the node's disk, each with its inode. A blob that was fetched again has
    /// another inode.
    pub fn blobs(&self) -> BTreeMap<String, u64> {
        let entries = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten();
        let folders = entries(&self.data.join("blobs")).filter(|folder| folder.file_name().len() == 2);
        let files = folders.flat_map(|folder| entries(&folder.path()).collect::<Vec<_>>());
        files.map(|file| (file.file_name().to_string_lossy().into_owned(), file.ino())).collect()
    }

    /// The number of uploads and pushes that have begun to write a file on the node's disk.
    pub fn unfinished_blobs(&self) -> usize {
        let files = fs::read_dir(self.data.join("blobs/tmp")).into_iter().flatten().flatten();
        files.filter(|file| file.file_name().to_string_lossy().starts_with("upload-")).count()
    }

    /// The file of a blob on the node's disk.
    pub fn blob_file(&self, hash: &[u8; 32]) -> PathBuf {
        blob_file(&self.data.join("blobs"), hash)
    }

    /// How many times the node's files were set aside because it had lost data.
    pub fn set_aside(&self) -> usize {
        let entries = fs::read_dir(&self.data).into_iter().flatten().flatten();
        entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("aside.")).count()
    }

    /// Runs the command line as root on the node's board, over the node's own socket.
    pub fn local_cli(&self, args: &[&str]) -> Output {
        let home = self.home.join("root");
        fs::create_dir_all(&home).expect("the scratch directory is writable");

        let mut command = Command::new(binary("client"));
        command
            .args(args)
            .current_dir(&home)
            .env_clear()
            .env("HOME", &home)
            .env("RUSTY_KV_SOCKET", self.socket());
        // On an installed board, a file contains this setting.
        command.env("RUSTY_KV_NODE_DATA_DIR", &self.data);
        command.stdin(Stdio::null());

        let output = match &self.network {
            Some(network) => network.run(|| command.output()),
            None => command.output(),
        };
        output.expect("the binary starts")
    }

    /// The control socket, which exists once the node is up.
    pub fn socket(&self) -> PathBuf {
        let runtime_dir = self.env.iter().rfind(|(name, _)| name == "RUNTIME_DIRECTORY");
        runtime_dir.map_or(self.data.as_path(), |(_, dir)| Path::new(dir)).join("control.sock")
    }

    /// The file that receives the node's output. It is outside the data directory.
    pub fn log_path(&self) -> &Path {
        &self.log
    }

    pub fn log_text(&self) -> String {
        fs::read(&self.log).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
    }

    /// Waits for a line in the log, for events that are not visible in any other way.
    pub async fn logged(&self, what: &str, seconds: u64) {
        crate::eventually(
            seconds,
            &format!("{} logs \"{what}\"", self.name),
            || async { self.log_text() },
            |log| log.contains(what),
        )
        .await;
    }

    /// The number of log lines that contain this text.
    pub fn count_logged(&self, what: &str) -> usize {
        self.log_text().lines().filter(|line| line.contains(what)).count()
    }

    pub fn assert_no_panic(&self) {
        let log = self.log_text();
        let panic_line = log.lines().find(|line| line.contains("panicked"));
        assert!(panic_line.is_none(), "{}: {}", self.log.display(), panic_line.unwrap_or_default());
    }
}

/// Returns the path of a blob below `blobs`. The first two hex digits of its hash name the subfolder.
pub fn blob_file(blobs: &Path, hash: &[u8; 32]) -> PathBuf {
    let name = blake3::Hash::from(*hash).to_hex();
    blobs.join(&name[..2]).join(name.as_str())
}

impl Drop for Node {
    fn drop(&mut self) {
        self.end();
    }
}

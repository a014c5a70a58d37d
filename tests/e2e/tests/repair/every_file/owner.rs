//! An owner who knows nothing about the damage, and does what the programs' output says.

use std::fs::{self, File};
use std::io::Write as _;
use std::process::Output;
use std::thread::sleep;
use std::time::{Duration, Instant};

use e2e::{Node, Scratch, copy_dir, expect_exit, output_text};
use rustix::process::Signal;

use super::Layout;
use super::original::Original;

/// The limit for what must happen, even on a busy machine.
const WAIT_LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(40);
/// More steps than this mean that the advice leads in a circle.
const STEPS_MAX: usize = 6;
/// What a node logs when it waits for help: it is a new node, or needs another board's database.
const WAITING_LINES: [&str; 2] = ["waiting reason=", "Nothing is deleted"];
const SERVING_LINES: [&str; 2] = ["this node leads", "follows a leader"];

/// How a rescue has ended.
#[derive(Clone, Copy, Debug)]
pub enum Outcome {
    /// The old cluster serves.
    Restarted,
    /// A new cluster of one board serves.
    Recovered,
    /// `recover` has refused, and named the backup.
    NeedsBackup,
}

pub struct Owner<'a> {
    /// The damaged node, and its neighbour if it has one.
    pub nodes: Vec<Node>,
    /// The index of the board at which the owner types.
    pub board: usize,
    /// What the successful `recover` printed before it changed anything.
    pub warnings: String,
    original: &'a Original,
    scratch: Scratch,
}

impl<'a> Owner<'a> {
    /// Copies the boards of the layout, without starting them.
    pub fn new(original: &'a Original, layout: Layout) -> Owner<'a> {
        let scratch = Scratch::new("cell");
        let neighbour_dir = match layout {
            Layout::Alone | Layout::AloneAfterStop => None,
            Layout::IntactNeighbour => Some(original.cluster.nodes[1].data_dir().into()),
            Layout::LaggingNeighbour => Some(original.lagging_dir()),
        };

        let mut nodes = Vec::new();
        let dirs = [original.data_dir(layout)].into_iter().chain(neighbour_dir);
        for (dir, model) in dirs.zip(&original.cluster.nodes) {
            let mut node = Node::new(scratch.path(), &model.name, model.port);
            node.args = model.args.clone();
            node.env = model.env.clone();
            node.env.push(("RUSTY_KV_LIMITS_COLLECT_MINUTES".into(), "0".into()));
            copy_dir(&dir, node.data_dir());
            nodes.push(node);
        }
        Owner { nodes, board: 0, warnings: String::new(), original, scratch }
    }

    /// Starts the damaged node twice, and recovers. Unless the backup is needed, `board` serves afterwards.
    pub fn rescue(&mut self) -> Outcome {
        if let Some(neighbour) = self.nodes.get_mut(1) {
            neighbour.start();
            wait_until("the neighbour starts", || neighbour.count_logged("member of a cluster") > 0);
        }
        self.start();
        self.stop();

        // Two boards that serve are a majority, and their owner has no reason to recover.
        if self.start() && self.nodes.len() > 1 {
            return Outcome::Restarted;
        }
        self.recover()
    }

    /// Runs `cluster recover`, and takes the next step of each refusal.
    fn recover(&mut self) -> Outcome {
        let name = self.original.cluster.name();
        let mut command = vec!["cluster", "recover", "--accept-loss", "--yes", name];
        let address = self.node().address();
        if self.nodes.len() == 1 {
            // This saves a search for other boards.
            command.extend(["--addr", &address]);
        }

        for _ in 0..STEPS_MAX {
            self.stop();
            let output = self.run(&command);
            let text = output_text(&output);
            if output.status.success() {
                // The lines of `rusty-kvd` begin with the time, and follow the confirmation.
                let report = text.lines().take_while(|line| !line.starts_with(|c: char| c.is_ascii_digit()));
                self.warnings = report.collect::<Vec<_>>().join("\n");
                self.nodes.iter_mut().for_each(Node::end);
                assert!(self.start(), "the node does not serve after this recovery: {text}");
                return Outcome::Recovered;
            }

            let refusal = text.rsplit("rusty-kv: ").next().unwrap();
            let names_neighbour = ["do this on its machine", "recover on node2", "recover there"];
            if names_neighbour.iter().any(|advice| refusal.contains(advice)) {
                assert!(self.board + 1 < self.nodes.len(), "there is no better board: {text}");
                self.board += 1;
            } else if refusal.contains("add --even-if-behind") {
                command.push("--even-if-behind");
            } else if refusal.contains("restore a backup") {
                assert!(refusal.contains("blobs/"), "the large files are not mentioned: {text}");
                let forced = self.run(&[&command[..], &["--even-if-behind"]].concat());
                assert!(!forced.status.success(), "a flag overrides this refusal: {text}");
                return Outcome::NeedsBackup;
            } else if refusal.contains("the cluster has a leader") {
                if self.start() {
                    return Outcome::Restarted;
                }
            } else {
                panic!("the refusal names no next step: {text}");
            }
        }
        panic!("{STEPS_MAX} steps of advice have led nowhere");
    }

    /// Restores the backup to a new cluster in an empty data directory, and checks its values.
    pub fn restore_backup(&mut self) {
        fs::rename(self.node().data_dir(), self.scratch.path().join("kept")).unwrap();
        self.start();
        wait_until("the blank node listens", || self.node().socket().exists());
        expect_exit(&self.run(&["cluster", "create"]), 0);
        expect_exit(&self.run(&["restore", &self.original.backup_dir()]), 0);

        for value in self.original.values(Layout::AloneAfterStop) {
            assert!(self.run(&["get", &value.key]).stdout == value.bytes, "{} is not restored", value.key);
        }
    }

    pub fn node(&self) -> &Node {
        &self.nodes[self.board]
    }

    /// Runs a command as root on the board, and records it in `commands.log`.
    pub fn run(&self, args: &[&str]) -> Output {
        let output = self.node().local_cli(args);
        let text = if args[0] == "get" {
            String::from_utf8_lossy(&output.stderr).into()
        } else {
            output_text(&output)
        };
        let path = self.scratch.path().join("commands.log");
        let mut log = File::options().create(true).append(true).open(path).unwrap();
        writeln!(log, "{}# {:.200} ({})\n{text}", self.node().name, args.join(" "), output.status).unwrap();
        output
    }

    /// Starts the node, and waits until it accepts a write (`true`), or has ended or waits for help (`false`).
    fn start(&mut self) -> bool {
        let old_log_bytes = self.node().log_text().len();
        self.nodes[self.board].start();

        let mut serves = false;
        let mut has_restarted = false;
        wait_until("the node serves, or says why not", || {
            let has_ended = self.nodes[self.board].ended().is_some();
            let log = self.node().log_text().split_off(old_log_bytes);
            let has_logged = |lines: &[&str]| lines.iter().any(|line| log.contains(line));
            assert!(!log.contains("wipe"), "the node advises to wipe what may be the only copy: {log}");
            if has_ended && log.contains("this node cannot go on") && !has_restarted {
                // The node has met the damage while it ran. On a board, the service manager restarts it.
                self.nodes[self.board].start();
                has_restarted = true;
                return false;
            }
            if has_ended {
                assert!(log.contains("cluster recover"), "the node ends without a next step: {log}");
                return true;
            }

            serves = has_logged(&SERVING_LINES)
                && self.run(&["set", "probe", "1", "--timeout", "3s"]).status.success();
            serves || has_logged(&WAITING_LINES)
        });
        serves
    }

    fn stop(&mut self) {
        if self.node().is_running() {
            self.nodes[self.board].stop(Signal::TERM);
        }
    }
}

pub fn wait_until(what: &str, mut is_done: impl FnMut() -> bool) {
    let deadline = Instant::now() + WAIT_LIMIT;
    while !is_done() {
        assert!(Instant::now() < deadline, "{what}: not within {WAIT_LIMIT:?}");
        sleep(POLL);
    }
}

//! `cargo xtask demo --keep`: the nodes keep running with a simulated camera, and the user kills and starts them.
//!
//! It ends with Ctrl+C or `quit`, but not with the end of stdin, so that it can run without a terminal.

use std::io::{self, Write};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use super::camera;
use crate::nodes::{self, COUNT, DemoCluster, name};

const PICTURE_INTERVAL: Duration = Duration::from_secs(2);
/// The size limit of the camera's bucket. Its oldest pictures are deleted, so that a forgotten demo does not
/// fill the disk.
const BUCKET_MAX: &str = "100MiB";
const HELP: &str =
    "   kill 1      kills node1 with SIGKILL, like a pulled plug; watch the page of another node
   start 1     starts it again
   status      and any other command of rusty-kv, such as `alerts` or `camera list`
   quit        or Ctrl+C: stops the nodes and deletes their data";

/// A line that the user has typed. Nodes are given by their index, from 0.
#[derive(Debug, PartialEq)]
enum DemoCommand<'a> {
    Kill(usize),
    Start(usize),
    /// Runs `rusty-kv` with these arguments.
    Client(Vec<&'a str>),
    Help,
    Quit,
}

fn parse(line: &str) -> DemoCommand<'_> {
    let node = |word: &str| (0..COUNT).find(|index| word == name(*index) || word == (index + 1).to_string());
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["kill", word] => node(word).map_or(DemoCommand::Help, DemoCommand::Kill),
        ["start", word] => node(word).map_or(DemoCommand::Help, DemoCommand::Start),
        [] | ["help" | "?"] | ["kill" | "start", ..] => DemoCommand::Help,
        ["quit" | "exit" | "q"] => DemoCommand::Quit,
        ["rusty-kv", ref words @ ..] | ref words => DemoCommand::Client(words.to_vec()),
    }
}

/// Restarts the killed leader, starts the camera, and executes the user's commands until `quit`.
pub fn run(nodes: &mut DemoCluster) -> Result<(), String> {
    let all: Vec<usize> = (0..COUNT).collect();
    for index in 0..COUNT {
        if !nodes.running().contains(&index) {
            println!("\n5. {} starts again, and a simulated camera uploads pictures.", name(index));
            nodes.spawn(index)?;
        }
    }
    super::wait_until_formed(nodes)?;

    let client = |args: &[&str]| nodes::check_output(args[0], nodes.client(&all).args(args).output());
    client(&["camera", "add", "garden"])?;
    client(&["bucket", "set", "cams", "--max", BUCKET_MAX, "--when-full", "delete-oldest"])?;
    let link = String::from_utf8_lossy(&client(&["page"])?.stdout).into_owned();
    let (_, pass) = link.trim().split_once('#').ok_or("`page` printed no login link")?;

    println!("\nOpen the page of any node. The links log you in, and are valid for an hour:");
    for index in 0..COUNT {
        println!("   {}  http://{}/#{pass}", name(index), nodes.http_address(index));
    }
    println!("\nType here:\n{HELP}\n");

    let mut upload = nodes.client(&all);
    upload.args(["upload", "-", "--to", "cams/garden/", "--timeout", "3s"]);
    thread::spawn(move || run_camera(upload));
    read_commands(nodes, &all)
}

/// Executes the commands on stdin. `all` has the index of every node.
fn read_commands(nodes: &mut DemoCluster, all: &[usize]) -> Result<(), String> {
    for line in io::stdin().lines().map_while(Result::ok) {
        match parse(&line) {
            DemoCommand::Kill(index) if nodes.running().contains(&index) => {
                nodes.kill(index)?;
                println!("{} is killed; `start {}` brings it back", name(index), index + 1);
            }
            DemoCommand::Kill(index) => println!("{} is not running", name(index)),
            DemoCommand::Start(index) if nodes.running().contains(&index) => {
                println!("{} is running", name(index))
            }
            DemoCommand::Start(index) => {
                nodes.spawn(index)?;
                println!("{} is started, and catches up", name(index));
            }
            // The client prints its own errors.
            DemoCommand::Client(words) => {
                nodes.client(all).args(words).status().map_err(|error| format!("client: {error}"))?;
            }
            DemoCommand::Help => println!("{HELP}"),
            DemoCommand::Quit => return Ok(()),
        }
    }

    // Stdin has ended. Keep the nodes running until Ctrl+C.
    loop {
        thread::park();
    }
}

/// Uploads pictures until the program ends. Prints a line when uploads begin to fail, and when they recover.
fn run_camera(mut upload: Command) {
    upload.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());

    let mut was_stored = true;
    for number in 0..u32::MAX {
        let started_at = Instant::now();
        let is_stored = send(&mut upload, &camera::picture(number)).unwrap_or(false);
        match (was_stored, is_stored) {
            (true, false) => println!("camera: uploads fail; two of the three nodes must run"),
            (false, true) => println!("camera: uploads work again"),
            _ => {}
        }
        was_stored = is_stored;

        thread::sleep(PICTURE_INTERVAL.saturating_sub(started_at.elapsed()));
    }
}

/// Pipes one picture into the `upload` command. Returns whether the upload succeeded.
fn send(upload: &mut Command, picture: &[u8]) -> io::Result<bool> {
    let mut client = upload.spawn()?;
    let write_result = client.stdin.take().expect("piped").write_all(picture);
    Ok(client.wait()?.success() && write_result.is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_existing_nodes_are_killed_or_started() {
        assert_eq!(parse(" kill 1 "), DemoCommand::Kill(0));
        assert_eq!(parse("start node3"), DemoCommand::Start(2));
        for line in ["kill 0", "start 4", "kill", "kill 1 2", ""] {
            assert_eq!(parse(line), DemoCommand::Help, "{line}");
        }
        assert_eq!(parse("rusty-kv camera list"), DemoCommand::Client(vec!["camera", "list"]));
    }
}

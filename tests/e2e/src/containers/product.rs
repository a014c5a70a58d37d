//! Containers of the product's own image, which `cargo xtask image` or a release has made.
//!
//! Containers, volumes and networks end with the test, however it ends. If the engine had another image of
//! the same name, that one gets its name back.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::engine::Engine;
use super::{Debian, create_network};
use crate::binaries::{dist_dir, target_dir};
use crate::output::expect_exit;
use crate::prerequisites::{installed, require_root};
use crate::scratch::Scratch;

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The options of `docker run` that the manual recommends.
const OPTIONS: &[&str] =
    &["--stop-timeout=20", "--read-only", "--cap-drop=ALL", "--security-opt=no-new-privileges"];

/// The containers of one test, and their network. If the test fails, their logs are saved in its scratch
/// directory.
#[derive(Debug)]
pub struct ProductContainers {
    engine: Engine,
    scratch: Scratch,
    /// The name of the network and of the Compose project. The names of containers and volumes begin with it.
    name: String,
}

impl ProductContainers {
    /// Loads the image, and creates a network with multicast.
    pub fn set_up(test: &str) -> ProductContainers {
        require_root();
        let mut engine = Engine::find_or_start();
        let scratch = Scratch::new(test);
        let name = scratch.path().file_name().expect("it has a name").to_string_lossy().to_lowercase();

        // Loading takes the name from any earlier image, so arrange to give the name back.
        let image = image();
        let earlier_id = engine.ask(&["image", "inspect", "--format={{.Id}}", &image]);
        if let Ok(id) = earlier_id {
            let backup_tag = format!("rusty-kv:{name}");
            engine.defer(&format!(
                "docker rmi {image}; docker tag {backup_tag} {image} && docker rmi {backup_tag}"
            ));
            engine.ask(&["tag", &id, &backup_tag]).expect("an image can be named");
        } else {
            engine.defer(&format!("docker rmi {image}"));
        }

        let arch = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
        let archive = dist_dir().join(format!("rusty-kv-{VERSION}-{arch}.oci.tar"));
        let loaded = engine.ask(&["load", "--input", &archive.to_string_lossy()]).expect("the image loads");
        assert!(loaded.contains(&format!("Loaded image: {image}")), "{loaded}");

        create_network(&mut engine, &name);
        let all = format!("--quiet --filter name={name} | xargs --no-run-if-empty docker");
        engine.defer(&format!(
            "docker ps --all {all} rm --force --volumes; docker volume ls {all} volume rm; \
             docker network rm {name}_default"
        ));
        ProductContainers { engine, scratch, name }
    }

    /// Starts a node in a new container. The container reuses the volume of any earlier one for the same
    /// `node`.
    pub fn start(&self, node: &str) {
        self.start_with(node, &[]);
    }

    /// Starts a Debian container named `host` that runs avahi and `script`. Returns the option of `docker
    /// run` that mounts avahi's socket into another container.
    pub fn start_avahi_host(&self, host: &str, script: &str) -> String {
        let image = super::image::find_or_build(&self.engine, Debian::Trixie);
        let container = self.container(host);
        let volume = format!("--volume={container}:/run/avahi-daemon");
        let script = format!(
            "sed -i 's/^#*enable-dbus=.*/enable-dbus=no/' /etc/avahi/avahi-daemon.conf; \
             avahi-daemon --daemonize --no-rlimits; {script}"
        );

        let run_args = ["run", "--detach", "--name", &container, "--hostname", host, "--network", &self.name];
        let args = [&run_args[..], &[&volume, &image, "sh", "-ec", &script]].concat();
        self.engine.ask(&args).expect("a container can be started");
        format!("{volume}:ro")
    }

    /// Like [`start`](Self::start), with more options of `docker run`.
    pub fn start_with(&self, node: &str, options: &[&str]) {
        let container = self.container(node);
        let volume = format!("--volume={container}:/var/lib/rusty-kv");
        let run_args = ["run", "--detach", "--name", &container, "--hostname", node, "--network", &self.name];
        // The containers share this machine's disk, which must not count as nearly full.
        let for_tests =
            ["--health-interval=1s", "--health-timeout=3s", "--env=RUSTY_KV_STORAGE_LOW_MARK_MIB=64"];
        let image = image();
        let args = [&run_args[..], OPTIONS, &for_tests, options, &[volume.as_str(), image.as_str()]].concat();
        self.engine.ask(&args).expect("a container can be started");
    }

    /// Runs `docker COMMAND... CONTAINER`, and returns its output.
    #[track_caller]
    pub fn docker(&self, command: &[&str], node: &str) -> String {
        let container = self.container(node);
        expect_exit(&self.engine.run(&[command, &[container.as_str()]].concat()), 0).trim().to_owned()
    }

    /// Builds a command that runs in the node's container, as the image's user.
    pub fn exec(&self, node: &str, words: &[&str]) -> Command {
        let mut command = self.engine.command(&["exec", "--interactive", &self.container(node)]);
        command.args(words);
        command
    }

    /// Makes `text` the file that [`compose`](Self::compose) uses.
    pub fn write_compose_file(&self, text: &str) {
        fs::write(self.scratch.path().join("compose.yaml"), text).expect("the scratch directory is writable");
    }

    /// Builds a Docker Compose command for the test's project. Prefers the program that the stage has
    /// fetched, then the one on the path, and then Docker's plugin.
    pub fn compose(&self, args: &[&str]) -> Command {
        let fetched = target_dir().join("docker-compose/bin/docker-compose");
        let program: Option<PathBuf> =
            Some(fetched).filter(|program| program.is_file()).or_else(|| installed("docker-compose"));

        let docker = self.engine.command(&["compose"]);
        let mut command = match program {
            Some(program) => {
                let mut command = Command::new(program);
                command.envs(docker.get_envs().filter_map(|(name, value)| Some((name, value?))));
                command
            }
            None => docker,
        };

        command.args(["--project-name", &self.name]).args(args);
        command.current_dir(self.dir()).env_remove("RUSTY_KV_IMAGE").env_remove("COMPOSE_FILE");
        command
    }

    fn dir(&self) -> &Path {
        self.scratch.path()
    }

    fn container(&self, node: &str) -> String {
        format!("{}-{node}", self.name)
    }
}

impl Drop for ProductContainers {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let filter = format!("--filter=name={}", self.name);
            let names = self.engine.ask(&["ps", "--all", "--format={{.Names}}", &filter]);
            for container in names.unwrap_or_default().lines() {
                let log = self.engine.run(&["logs", container]);
                let _ =
                    fs::write(self.dir().join(format!("{container}.log")), [log.stdout, log.stderr].concat());
            }
        }
    }
}

fn image() -> String {
    format!("rusty-kv:{VERSION}")
}

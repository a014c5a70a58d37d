//! One board: its card, its node and its service for the shared address.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use e2e::{Card, Namespace, Node};
use rustix::fs::{FallocateFlags, fallocate};

use super::history::Recorder;
use super::site::{CARD_SETTINGS, SHARED};
use super::unit::{Event, Unit};

const NODE_UNIT: &str = include_str!("../../../../systemd/rusty-kv.service");
const ADDRESS_UNIT: &str = include_str!("../../../../systemd/rusty-kv-address.service");
const CARD_BYTES: u64 = 256 << 20;
/// Holds about a quarter less of the users' data.
const SMALLER_CARD_BYTES: u64 = CARD_BYTES - (12 << 20);
const DATA_DIR: &str = "data";
/// A file that stands for the operating system. Its size is chosen so that the run begins with full cards.
const SYSTEM_FILE: &str = "system";

pub struct Board {
    pub node: Unit,
    address: Unit,
    pub card: Card,
    pub state: State,
    network: Namespace,
    home: PathBuf,
    system_bytes: u64,
    cards_used: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum State {
    Working,
    Hung,
    ReadOnly,
    Off,
}

impl Board {
    /// Moves the node to a new card.
    pub fn prepare(node: &mut Node, home: &Path) -> Card {
        let run_dir = home.join(format!("{}-run", node.name));
        fs::create_dir(&run_dir).unwrap();
        node.env.push(("RUNTIME_DIRECTORY".into(), run_dir.to_string_lossy().into_owned()));
        node.env.push(("RUSTY_KV_NODE_BOARD".into(), node.name.clone()));

        let card = Card::insert(home, &format!("{}-card0", node.name), CARD_BYTES);
        use_card(node, &card);
        card
    }

    /// Starts the node, which was prepared for this card, and the service.
    pub fn new(node: Node, service: Node, card: Card, home: &Path) -> Board {
        let network = node.network.clone().expect("it is on a LAN");
        let (node, address) = (Unit::new(node, NODE_UNIT), Unit::new(service, ADDRESS_UNIT));
        let (state, home) = (State::Working, home.into());
        let mut board = Board { node, address, card, state, network, home, system_bytes: 0, cards_used: 1 };

        board.node.start();
        board.address.start();
        board
    }

    pub fn name(&self) -> &str {
        &self.node.process.name
    }

    /// Returns the data directory's path outside the card's mount namespace, where the test runs.
    pub fn data_dir(&self) -> PathBuf {
        self.card.seen_from_outside().join(DATA_DIR)
    }

    /// Does what systemd would do now.
    pub fn tick(&mut self, recorder: &Recorder) {
        match self.node.tick() {
            // The address service is `PartOf=` the node's unit, so it restarts with the node.
            Some(Event::Started) => self.restart_address_service(),
            Some(Event::TimedOut) => recorder.note(format!("systemd kills {}", self.name())),
            Some(Event::Ended(status)) => recorder.note(format!("{} ends with {status}", self.name())),
            None => {}
        }

        if let Some(Event::Ended(status)) = self.address.tick() {
            recorder.note(format!("the address service of {} ends with {status}", self.name()));
            self.release_address();
        }
    }

    pub fn holds_address(&self) -> bool {
        let addresses = self.network.run(|| fs::read_to_string("/proc/thread-self/net/fib_trie"));
        addresses.unwrap().contains(&format!("-- {SHARED}\n"))
    }

    pub fn move_to(&mut self, address: Ipv4Addr) {
        let old = std::mem::replace(&mut self.node.process.host, address.to_string());
        let commands = format!(
            "addr del {old}/24 dev eth0\naddr add {address}/24 brd + dev eth0\nneigh flush dev eth0\n"
        );
        self.network.ip(&commands).unwrap();
    }

    pub fn cut_power(&mut self) {
        self.card.cut();
        self.node.switch_off();
        self.stop_address_service();
        self.state = State::Off;
    }

    pub fn boot(&mut self) {
        self.card.restore();
        self.start();
    }

    /// Boots a board that is off with a blank card. The owner's settings are lost with the old card.
    pub fn boot_blank_card(&mut self, smaller: bool) {
        let name = format!("{}-card{}", self.name(), self.cards_used);
        let bytes = if smaller { SMALLER_CARD_BYTES } else { CARD_BYTES };
        self.card = Card::insert(&self.home, &name, bytes);
        self.cards_used += 1;
        self.allocate(SYSTEM_FILE, self.system_bytes);
        use_card(&mut self.node.process, &self.card);

        for unit in [&mut self.node, &mut self.address] {
            unit.process.env.retain(|(name, _)| !CARD_SETTINGS.contains(&name.as_str()));
        }
        self.start();
    }

    pub fn has_new_card(&self) -> bool {
        self.cards_used > 1
    }

    pub fn install_system(&mut self, bytes: u64) {
        self.system_bytes = bytes;
        self.allocate(SYSTEM_FILE, bytes);
    }

    /// Grows a file beside the data directory. The node may take some of the space first.
    pub fn allocate(&self, name: &str, more_bytes: u64) {
        if more_bytes == 0 {
            return;
        }
        let file = File::options().create(true).append(true).open(self.card.seen_from_outside().join(name));
        let _ = file.and_then(|file| {
            let _ = fallocate(&file, FallocateFlags::empty(), file.metadata()?.len(), more_bytes);
            file.sync_all()
        });
    }

    pub fn free_bytes(&self) -> u64 {
        let stat = rustix::fs::statvfs(self.card.seen_from_outside()).expect("it is mounted");
        stat.f_bavail * stat.f_frsize
    }

    fn start(&mut self) {
        self.network.ip("neigh flush dev eth0\n").unwrap();
        self.node.start();
        self.address.start();
        self.state = State::Working;
    }

    pub fn restart_address_service(&mut self) {
        self.stop_address_service();
        self.address.start();
    }

    pub fn stop_address_service(&mut self) {
        self.address.switch_off();
        self.release_address();
    }

    fn release_address(&self) {
        // The command fails on a board that does not have the address.
        let _ = self.network.ip(&format!("addr del {SHARED}/32 dev eth0\n"));
    }
}

impl Drop for Board {
    /// Thaws the card, because a node cannot exit while its card hangs.
    fn drop(&mut self) {
        self.card.thaw();
    }
}

pub fn use_card(node: &mut Node, card: &Card) {
    node.launcher = card.enter();
    node.set_data_dir(&card.path().join(DATA_DIR));
}

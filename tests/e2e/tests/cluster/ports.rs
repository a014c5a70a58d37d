//! Ports that an outgoing connection occupies when a node needs them. Linux assigns any port from 32768 on to
//! such connections, including the packaged defaults.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use e2e::{Cluster, Discovery, ServiceManager, eventually, free_ports, network_reserving};

const WATCHDOG: Duration = Duration::from_secs(30);
/// The node informs the service manager after two seconds.
const NOTIFY_LIMIT_S: u64 = 10;

/// A connection from `port` that is held until this is dropped. The far end closes first, so that the port is
/// free at once.
struct Held {
    far: Option<TcpStream>,
    _near: TcpStream,
}

impl Held {
    fn new(port: u16) -> Held {
        use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, connect, socket_with};
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        // Without CLOEXEC, the node that is started would inherit the socket and occupy its own port.
        let near = socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None).unwrap();
        bind(&near, &SocketAddr::from(([127, 0, 0, 1], port))).unwrap();
        connect(&near, &listener.local_addr().unwrap()).unwrap();
        Held { far: Some(listener.accept().unwrap().0), _near: near.into() }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.far = None;
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn node_waits_for_busy_ports() {
    let mut cluster = Cluster::new("ports", 1, Discovery::Alone);
    let [metrics] = free_ports();
    cluster.nodes[0].env.push(("RUSTY_KV_NETWORK_METRICS".into(), format!("127.0.0.1:{metrics}")));
    let manager = ServiceManager::of(&mut cluster.nodes[0], WATCHDOG);
    let (port, watched) = (cluster.nodes[0].port, Held::new(metrics));
    let held = Held::new(port);

    let start = Instant::now();
    cluster.start();
    manager.wait_for(start, &format!("STATUS=waiting for port {port}"), NOTIFY_LIMIT_S).await;
    manager.wait_for(start, "EXTEND_TIMEOUT_USEC=", NOTIFY_LIMIT_S).await;
    assert!(!manager.messages(start).contains(&"READY=1".into()), "it does not listen yet");

    drop(held);
    cluster.settled().await;
    assert!(manager.messages(start).contains(&"READY=1".into()));

    let is_listening = async || TcpStream::connect(("127.0.0.1", metrics)).is_ok();
    assert!(!is_listening().await, "the other port is still held");
    drop(watched);
    eventually(NOTIFY_LIMIT_S, "the metrics listener is up", is_listening, |open| *open).await;
    let warnings = cluster.nodes[0].log_text().matches("cannot listen for metrics requests").count();
    assert_eq!(warnings, 1, "it says so once");
    cluster.assert_no_panics();
}

/// The tests whose nodes need fixed ports rely on this.
#[test]
#[ignore = "end-to-end"]
fn reserved_ports_stay_free() {
    // Nearly all ports that Linux gives to outgoing connections.
    let reserved = 32_768..=60_000;
    let network = network_reserving(reserved.clone());
    network.run(|| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        for _ in 0..50 {
            let connection = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let port = connection.local_addr().unwrap().port();
            assert!(!reserved.contains(&port), "a connection took port {port}");
        }
    });
}

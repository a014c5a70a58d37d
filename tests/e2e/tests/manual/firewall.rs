//! A model of `ufw limit`: it refuses the sixth attempt to connect within 30 seconds, and counts refused ones too.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};

const WINDOW: Duration = Duration::from_secs(30);
const ATTEMPTS_MAX: usize = 5;

pub struct Firewall {
    pub port: u16,
    counts: Arc<Mutex<Counts>>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub accepted: u64,
    pub refused: u64,
}

impl Firewall {
    pub async fn before_port(server_port: u16) -> Firewall {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let firewall = Firewall { port: listener.local_addr().unwrap().port(), counts: Arc::default() };
        tokio::spawn(serve(listener, server_port, firewall.counts.clone()));
        firewall
    }

    pub fn counts(&self) -> Counts {
        *self.counts.lock().unwrap()
    }
}

async fn serve(listener: TcpListener, server_port: u16, counts: Arc<Mutex<Counts>>) {
    let mut attempts = Vec::new();
    while let Ok((mut client, _)) = listener.accept().await {
        attempts.push(Instant::now());
        attempts.retain(|attempt| attempt.elapsed() < WINDOW);
        if attempts.len() > ATTEMPTS_MAX {
            counts.lock().unwrap().refused += 1;
            continue;
        }

        counts.lock().unwrap().accepted += 1;
        let mut server = TcpStream::connect(("127.0.0.1", server_port)).await.unwrap();
        client.set_nodelay(true).and(server.set_nodelay(true)).unwrap();
        tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
    }
}

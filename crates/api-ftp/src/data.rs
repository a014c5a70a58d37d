//! Data connections: one for each file and each listing. Only the client of the session can open one.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::atomic::Ordering,
    time::Duration,
};

use tokio::{
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::{error::FtpError, session::Session};

/// From the command for a transfer until the client has connected.
const CONNECT_TIMEOUT_MS: u64 = 30_000;

/// Where the next data connection comes from. A session has at most one.
pub struct DataPort {
    listener: TcpListener,
    client: IpAddr,
}

impl DataPort {
    /// Listens at the address of the control connection, and returns the port too. Takes the ports in turn,
    /// so that a late connection for one transfer does not reach the next.
    pub async fn passive(session: &Session, mut address: SocketAddr) -> Result<(DataPort, u16), FtpError> {
        let ports = &session.server.store.node().config().network.ftp_passive_ports;
        address.set_ip(address.ip().to_canonical());
        let first = session.server.ports.fetch_add(1, Ordering::Relaxed) % ports.len();
        for port in ports.clone().cycle().skip(first).take(ports.len()) {
            address.set_port(port);
            if let Ok(listener) = TcpListener::bind(address).await {
                return Ok((DataPort { listener, client: session.from }, port));
            }
        }
        log::warn!("no port is free for an FTP client; network.ftp_passive_ports can name more");
        Err(FtpError::new(425, "no port is free for a data connection"))
    }

    pub async fn open(self) -> Result<TcpStream, FtpError> {
        let accepted = async {
            loop {
                let (socket, from) = self.listener.accept().await?;
                if from.ip().to_canonical() == self.client {
                    return io::Result::Ok(socket);
                }
            }
        };
        match timeout(Duration::from_millis(CONNECT_TIMEOUT_MS), accepted).await {
            Ok(Ok(socket)) => Ok(socket),
            _ => Err(FtpError::new(425, "no data connection came; a firewall may block the passive ports")),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpSocket;

    use super::*;

    #[tokio::test]
    async fn other_addresses_are_not_accepted() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut connections = Vec::new();
        for from in ["127.0.0.2:0", "127.0.0.1:0"] {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(from.parse().unwrap()).unwrap();
            connections.push(socket.connect(address).await.unwrap());
        }
        let opened = DataPort { listener, client: address.ip() }.open().await.unwrap();
        assert_eq!(opened.peer_addr().unwrap(), connections[1].local_addr().unwrap());
    }
}

//! Data connections: one for each file and each listing. In passive mode the client connects to the node, and
//! in active mode the node connects to the client.
//!
//! The other end always has the address of the session's client, and active mode never connects to a
//! privileged port. So nobody can make the node talk to a third machine or to a system service (RFC 2577).

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::atomic::Ordering,
    time::Duration,
};

use tokio::{
    net::{TcpListener, TcpSocket, TcpStream},
    time::timeout,
};

use crate::{error::FtpError, session::Session};

/// How long a transfer waits for its data connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
const UNPRIVILEGED_PORT_MIN: u16 = 1_024;

/// The means to open the next data connection. A session has at most one.
pub enum DataPort {
    Passive { listener: TcpListener, client: IpAddr },
    Active { local: SocketAddr, client: SocketAddr },
}

impl DataPort {
    /// Listens on a free passive port at `address`, the local end of the control connection. Also returns the
    /// port's number.
    pub async fn passive(session: &Session, mut address: SocketAddr) -> Result<(DataPort, u16), FtpError> {
        let ports = &session.server.store.node().config().network.ftp_passive_ports;
        address.set_ip(address.ip().to_canonical());

        // Use the ports in turn, so that a late connection for one transfer does not reach the next.
        let first = session.server.port_counter.fetch_add(1, Ordering::Relaxed) % ports.len();
        for port in ports.clone().cycle().skip(first).take(ports.len()) {
            address.set_port(port);
            if let Ok(listener) = TcpListener::bind(address).await {
                return Ok((DataPort::Passive { listener, client: session.from }, port));
            }
        }

        Err(FtpError::new(
            425,
            "no port is free for a data connection; network.ftp_passive_ports can name more",
        ))
    }

    /// Checks `wanted`, the address from PORT or EPRT, without connecting yet. `local` and `client` are the
    /// ends of the control connection.
    pub fn active(
        mut local: SocketAddr,
        mut client: SocketAddr,
        wanted: SocketAddr,
    ) -> Result<DataPort, FtpError> {
        if wanted.ip().to_canonical() != client.ip().to_canonical() {
            let why = "active mode connects only to the address of the control connection; behind NAT, use \
                       passive mode";
            return Err(FtpError::new(504, why));
        }
        if wanted.port() < UNPRIVILEGED_PORT_MIN {
            return Err(FtpError::new(504, "active mode connects to no port below 1024"));
        }

        // Clients expect the connection from the address that they have connected to.
        local.set_port(0);
        client.set_port(wanted.port());
        Ok(DataPort::Active { local, client })
    }

    pub fn is_active(&self) -> bool {
        matches!(self, DataPort::Active { .. })
    }

    /// Opens the data connection. The error names the likely cause.
    pub async fn open(self) -> Result<TcpStream, FtpError> {
        let why = if self.is_active() {
            "cannot connect to the client's data port; a firewall may block it, so try passive mode"
        } else {
            "no data connection came; a firewall may block the passive ports"
        };
        match timeout(CONNECT_TIMEOUT, self.accept_or_connect()).await {
            Ok(Ok(socket)) => Ok(socket),
            Ok(Err(error)) => Err(FtpError::new(425, format!("{why} ({error})"))),
            Err(_) => Err(FtpError::new(425, why)),
        }
    }

    async fn accept_or_connect(self) -> io::Result<TcpStream> {
        match self {
            DataPort::Passive { listener, client } => loop {
                let (socket, from) = listener.accept().await?;
                if from.ip().to_canonical() == client {
                    return Ok(socket);
                }
            },
            DataPort::Active { local, client } => {
                let socket = if local.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
                socket.bind(local)?;
                socket.connect(client).await
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Opens no socket.
    #[test]
    fn active_mode_goes_only_to_unprivileged_ports_of_the_client() {
        let at = |address: &str| address.parse::<SocketAddr>().unwrap();
        let active = |wanted| DataPort::active(at("127.0.0.1:21"), at("127.0.0.2:40000"), at(wanted)).ok();
        for wanted in ["127.0.0.1:1024", "127.0.0.3:1024", "[::1]:1024", "127.0.0.2:1023", "127.0.0.2:0"] {
            assert!(active(wanted).is_none(), "{wanted}");
        }
        let Some(DataPort::Active { local, client }) = active("127.0.0.2:1024") else { panic!("rejected") };
        assert_eq!((local, client), (at("127.0.0.1:0"), at("127.0.0.2:1024")));
    }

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

        let opened = DataPort::Passive { listener, client: address.ip() }.open().await.unwrap();
        assert_eq!(opened.peer_addr().unwrap(), connections[1].local_addr().unwrap());
    }
}

//! Opens the listening sockets of the operator, with or without IPv6 in the kernel.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::{TcpListener, TcpSocket};

/// Connections that wait to be accepted.
const BACKLOG: u32 = 1024;

/// Listens on `address`. `[::]` means every address, so it becomes `0.0.0.0` where the kernel has no IPv6 (C13).
///
/// # Errors
/// The address is in use, or is not an address of this machine.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    listen_with(address, TcpSocket::new_v6)
}

fn listen_with(address: SocketAddr, ipv6: impl FnOnce() -> io::Result<TcpSocket>) -> io::Result<TcpListener> {
    let (socket, address) = match address {
        SocketAddr::V4(_) => (TcpSocket::new_v4()?, address),
        SocketAddr::V6(_) => match ipv6() {
            Ok(socket) => (socket, address),
            Err(error) if address.ip().is_unspecified() => {
                let instead = SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()));
                tracing::info!(%error, %address, %instead, "IPv6 is not available; listening on IPv4 only");
                (TcpSocket::new_v4()?, instead)
            }
            Err(error) => return Err(error),
        },
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use nix::errno::Errno;

    use super::*;

    /// What `socket(2)` returns in a kernel that was built without IPv6 or booted with `ipv6.disable=1`.
    fn no_ipv6() -> io::Result<TcpSocket> {
        Err(Errno::EAFNOSUPPORT.into())
    }

    #[tokio::test]
    async fn without_ipv6_the_wildcard_address_listens_on_ipv4() {
        let listener = listen_with("[::]:0".parse().unwrap(), no_ipv6).unwrap();
        let address = listener.local_addr().unwrap();
        assert_eq!(address.ip(), Ipv4Addr::UNSPECIFIED);
        tokio::net::TcpStream::connect((Ipv4Addr::LOCALHOST, address.port())).await.unwrap();
        // The port is kept, and one that is in use is still an error.
        let again = listen_with(format!("[::]:{}", address.port()).parse().unwrap(), no_ipv6);
        assert_eq!(again.unwrap_err().kind(), io::ErrorKind::AddrInUse);
    }

    #[tokio::test]
    async fn without_ipv6_a_specific_ipv6_address_is_an_error() {
        let error = listen_with("[::1]:0".parse().unwrap(), no_ipv6).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(Errno::EAFNOSUPPORT as i32));
    }
}

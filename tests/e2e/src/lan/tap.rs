//! An Ethernet interface whose other end is a file: frames that the namespace sends are read from the file,
//! and frames written to the file arrive in the namespace.

use std::fs::File;
use std::io;

use rustix::fs::{Mode, OFlags};
use rustix::ioctl::{Opcode, Updater, ioctl, opcode};

use super::namespace::Namespace;

const DEVICE: &str = "/dev/net/tun";
/// The ioctl that attaches a file to an interface, from linux/if_tun.h.
const TUNSETIFF: Opcode = opcode::write::<i32>(b'T', 202);
const IFF_TAP: u16 = 0x0002;
/// Asks for plain frames, without the additional "packet information" header.
const IFF_NO_PI: u16 = 0x1000;
const NAME_BYTES: usize = 16;

/// `struct ifreq`, with the fields that are used here. At least as long as the kernel's.
#[repr(C)]
struct InterfaceRequest {
    name: [u8; NAME_BYTES],
    flags: u16,
    rest: [u8; 22],
}

/// Creates the interface `name` in `namespace`, down and without addresses. It disappears when the file is
/// closed. Reading and writing the file never block.
pub fn open_tap(namespace: &Namespace, name: &str) -> io::Result<File> {
    assert!(name.len() < NAME_BYTES, "{name} is too long for an interface");
    let mut request = InterfaceRequest { name: [0; NAME_BYTES], flags: IFF_TAP | IFF_NO_PI, rest: [0; 22] };
    request.name[..name.len()].copy_from_slice(name.as_bytes());

    namespace.run(|| {
        let file =
            rustix::fs::open(DEVICE, OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty())?;
        attach_interface(&file, &mut request)?;
        Ok(file.into())
    })
}

#[allow(unsafe_code)]
fn attach_interface(file: &impl std::os::fd::AsFd, request: &mut InterfaceRequest) -> io::Result<()> {
    // SAFETY: TUNSETIFF reads and writes one `struct ifreq`, and the buffer is large enough for it.
    unsafe { ioctl(file, Updater::<TUNSETIFF, InterfaceRequest>::new(request)) }.map_err(io::Error::from)
}

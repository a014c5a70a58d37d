//! Drives rclone as a daemon, `rclone rcd`, for a disk or a file server (SFTP, SMB or FTP). [`Session`] saves
//! logins, and [`PartWriter`] gives a file its name only once it is complete, if the server allows renames.

mod daemon;
mod parts;
mod session;
mod spares;
mod turns;

pub use self::{parts::PartWriter, session::Session};

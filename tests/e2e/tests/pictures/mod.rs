//! What people do with their cameras and pictures, as they do it: in a browser, with the command line, and
//! with cameras that know no better than FTP. In most tests a board dies meanwhile.

mod cli;
mod eviction;
mod folders;
mod ftp;
mod ftp_protocol;
mod full_disks;
mod page;
mod page_https;
mod page_session;
mod png;
mod retention;
mod sync_watch;
mod thumbnails;

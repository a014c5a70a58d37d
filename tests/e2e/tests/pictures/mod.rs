//! Cameras and their pictures: the web page, the command line, FTP, retention and eviction. In most tests a
//! board dies meanwhile.

mod archives;
mod cameras;
mod capture;
mod capture_disks;
mod cli;
mod door;
mod eviction;
mod folders;
pub mod ftp;
mod ftp_breaks;
pub mod ftp_protocol;
mod full_disks;
mod origins;
mod page;
mod page_albums;
mod page_boards;
mod page_day;
mod page_failover;
mod page_formats;
mod page_https;
mod page_lists;
mod page_open_tab;
mod page_selection;
mod page_session;
mod page_sizes;
mod page_trash;
mod png;
mod retention;
mod sync_watch;
mod thumbnail_cache;
mod thumbnails;
mod webkit;
mod working_space;

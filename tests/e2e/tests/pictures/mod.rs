//! What people do with their cameras and pictures, as they do it: in a browser, with the command line, and
//! with cameras that know no better than FTP. In most tests a board dies meanwhile.

mod cards;
mod drawn;
mod eviction;
mod ftp;
mod ftp_dialogues;
mod lan;
mod many;
mod page;
mod real;
mod retention;
mod user;
mod visit;
mod watch;

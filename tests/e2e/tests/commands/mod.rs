//! The command line on other computers, over months, on faulty shares, and with disks that are unplugged.

mod exported_login;
mod long_running;
mod shares;
mod two_logins;
mod unplugged;

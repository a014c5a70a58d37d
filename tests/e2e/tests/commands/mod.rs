//! The command line on other computers, over months, and with disks that are unplugged.

mod exported_login;
mod long_running;
mod unplugged;

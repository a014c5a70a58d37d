//! What is shipped, on whole systems: packages, boards, containers and Ansible. These tests need Docker.

mod ansible;
mod ansible_boards;
mod ansible_check;
mod ansible_disks;
mod ansible_upgrade;
mod arm64;
mod board;
mod container;
mod install;
mod package;

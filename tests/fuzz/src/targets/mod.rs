//! One file for each target.

mod admission;
mod anchor_slots;
mod any_message;
mod blob_name;
mod certificate;
mod certificate_request;
mod client_request;
mod command;
mod config_file;
mod credentials_file;
mod discovery_record;
mod formation_record;
mod ftp_commands;
mod http_chunks;
mod http_form;
mod http_head;
mod log_files;
mod login_file;
mod peer_message;
mod snapshot_page;
mod state_records;
mod tls_bytes;
mod token_text;
mod trust_records;

pub use admission::admission;
pub use anchor_slots::anchor_slots;
pub use any_message::any_message;
pub use blob_name::blob_name;
pub use certificate::certificate;
pub use certificate_request::certificate_request;
pub use client_request::client_request;
pub use command::command;
pub use config_file::config_file;
pub use credentials_file::credentials_file;
pub use discovery_record::discovery_record;
pub use formation_record::formation_record;
pub use ftp_commands::ftp_commands;
pub use http_chunks::http_chunks;
pub use http_form::http_form;
pub use http_head::http_head;
pub use log_files::log_files;
pub use login_file::login_file;
pub use peer_message::peer_message;
pub use snapshot_page::snapshot_page;
pub use state_records::state_records;
pub use tls_bytes::tls_bytes;
pub use token_text::token_text;
pub use trust_records::trust_records;

/// Returns the bytes followed by their CRC-32, which is how the storage seals a record.
fn sealed(bytes: &[u8]) -> Vec<u8> {
    [bytes, &crc32fast::hash(bytes).to_le_bytes()].concat()
}

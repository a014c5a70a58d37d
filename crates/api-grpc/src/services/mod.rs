//! The gRPC services for clients. They parse a request, call the store or the node, and map the error.

mod access_keys;
mod admin;
mod alerts;
mod backup;
mod calls;
mod cameras;
mod keys;
mod kv;
mod locks;
mod logins;
mod messages;
mod notifications;
mod objects;
mod page;
mod scrub;
mod transact;
mod trust;
mod watch;

pub use admin::AdminService;
pub use alerts::AlertsService;
pub use backup::BackupService;
pub use cameras::CamerasService;
pub use keys::KeysService;
pub use kv::KvService;
pub use locks::LocksService;
pub use logins::LoginsService;
pub use notifications::NotificationsService;
pub use objects::ObjectsService;
pub use page::PageService;
pub use scrub::ScrubService;
pub use trust::TrustService;

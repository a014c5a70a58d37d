//! A node's credentials: how they are stored on its disk, and how it receives them when it is admitted to a
//! closed cluster.

mod file;
mod from_response;

pub use file::{CredentialsError, FounderKeys, NodeCredentials};
pub use from_response::{ResponseError, admitted, credentials_of};

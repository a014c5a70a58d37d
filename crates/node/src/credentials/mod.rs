//! A node's credentials: how they are stored on its disk, and how it receives them when it is admitted to a
//! closed cluster.

mod answer;
mod file;

pub use answer::{AnswerError, admitted, credentials_of};
pub use file::{CredentialsError, Founding, NodeCredentials};

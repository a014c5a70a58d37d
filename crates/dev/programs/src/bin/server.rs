//! The node, `rusty-kvd`, for `cargo run --bin server`. It is installed as `rusty-kvd`, a name that collides
//! with no other program.

use std::process::ExitCode;

fn main() -> ExitCode {
    server::args::main()
}

//! The command line, `rusty-kv`, for `cargo run --bin client`. It is installed as `rusty-kv`, a name that
//! collides with no other program.

use std::process::ExitCode;

fn main() -> ExitCode {
    ExitCode::from(cli::main(std::env::args_os()))
}

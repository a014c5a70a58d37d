//! The server with faults that `RUSTY_KV_PLANTED` switches on, for tests that must detect them. It has its
//! own name, so that building it never replaces `server`.

use std::process::ExitCode;

fn main() -> ExitCode {
    server::args::main()
}

//! Fuzzes the decoder of the commands in the log.

use replica::Command;

/// Checks that a command that can be decoded is the same after it is encoded and decoded again.
pub fn command(bytes: &[u8]) {
    let Ok(command) = Command::decode(bytes) else { return };
    let again = command.encode();
    assert_eq!(Command::decode(&again), Ok(command.clone()), "a command is another one after a round");
    assert_eq!(command.owned().encode(), again, "a copy is another command");
}

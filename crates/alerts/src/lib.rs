//! The conditions that need the owner's attention, and notifications about them.

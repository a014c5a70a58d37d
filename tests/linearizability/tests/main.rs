//! Tests of the checker: fixed histories, and random ones compared with another checker.

mod second_opinion;
mod verdicts;

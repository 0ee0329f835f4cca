//! The example's output.

use std::fmt::Display;
use std::sync::LazyLock;
use std::time::Instant;

/// Prints `message` after the number of seconds since the first message.
#[expect(clippy::print_stdout, reason = "the example prints what happens")]
pub fn print(message: impl Display) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    println!("{:6.2}s {message}", START.elapsed().as_secs_f64());
}

//! An error type that distinguishes a violated guarantee from a failure of the test harness.
//!
//! The mutation check enables a deliberate bug and expects a test to fail. It counts the bug as caught only if the
//! output contains this error's text. A test that fails because of the harness thus does not count.

/// A violated guarantee of the product.
#[derive(Debug)]
pub struct Violation(pub String);

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "violation: {}", self.0)
    }
}

impl std::error::Error for Violation {}

/// Returns a [`Violation`] from the enclosing function if the condition is false.
#[macro_export]
macro_rules! promise {
    ($kept:expr, $($words:tt)+) => {
        if !$kept {
            return Err($crate::violation::Violation(format!($($words)+)).into());
        }
    };
}

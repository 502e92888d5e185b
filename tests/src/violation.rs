//! An error type that distinguishes a violated guarantee from a failure of the test harness.
//!
//! A failing suite proves something only if it names the violated guarantee. The mutation check looks for this error's
//! text, so that a harness failure does not count as catching a planted bug.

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

//! Counts a job's work in *steps*, which bound its time and its memory alike.
//!
//! A step is one node of an expression, or about 16 bytes that are read, copied or compared.

use parking_lot::Mutex;

use crate::limits::{MAX_EXPRESSION_STEPS, MAX_STEPS_FOR_EXPRESSIONS};

pub const BYTES_PER_STEP: usize = 16;
/// Steps for a value, without its text or its members.
pub const VALUE_STEPS: usize = 2;
/// Further steps for the table of an object.
pub const OBJECT_STEPS: usize = 16;

pub struct Meter {
    max_steps: usize,
    count: Mutex<Count>,
}

#[derive(Default)]
struct Count {
    spent: usize,
    /// Set while an expression runs: the value of `spent` beyond which it fails.
    expression_end: Option<usize>,
}

impl Meter {
    pub fn new(max_steps: usize) -> Meter {
        Meter { max_steps, count: Mutex::default() }
    }

    /// Pays for work before it is done. Returns false if the work must not be done. The running expression, or else the
    /// job, then fails, whatever it makes of the missing result.
    pub fn charge(&self, steps: usize) -> bool {
        let mut count = self.count.lock();
        let end = count.expression_end.map_or(self.max_steps, |end| end.min(self.max_steps));
        count.spent = count.spent.max(count.spent.saturating_add(steps).min(end + 1));
        count.spent <= end
    }

    pub fn spent(&self) -> usize {
        self.count.lock().spent
    }

    pub fn is_exhausted(&self) -> bool {
        !self.charge(0)
    }

    /// Runs an expression within its limit. Expressions that it reads, such as views, share that limit.
    pub fn limit_expression<T>(&self, evaluate: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
        let (outer, end) = {
            let mut count = self.count.lock();
            let own_end = (count.spent + MAX_EXPRESSION_STEPS).min(MAX_STEPS_FOR_EXPRESSIONS);
            (count.expression_end, *count.expression_end.get_or_insert(own_end))
        };
        let result = evaluate();
        let is_exhausted = self.is_exhausted();
        self.count.lock().expression_end = outer;
        match is_exhausted {
            false => result,
            true if end == MAX_STEPS_FOR_EXPRESSIONS => {
                Err(format!("the request exceeds the limit of {end} steps for all expressions; delete costly views"))
            }
            true => Err(expression_limit()),
        }
    }
}

/// Returns the error of an expression that took too many steps.
pub fn expression_limit() -> String {
    format!("the expression exceeds the limit of {MAX_EXPRESSION_STEPS} steps; use fewer loops or less data")
}

/// Estimates the steps for decoding JSON.
pub fn decoding_steps(json: &[u8]) -> usize {
    let mut steps = VALUE_STEPS + json.len() / BYTES_PER_STEP;
    for byte in json {
        match byte {
            b',' | b'[' => steps += VALUE_STEPS,
            b'{' => steps += OBJECT_STEPS,
            _ => {}
        }
    }
    steps
}

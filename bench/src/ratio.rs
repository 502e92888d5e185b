//! Compares two systems: each round gives one ratio of their results, and the median ratio is reported.
//!
//! The systems are measured alternately. A temporary slowdown of the machine therefore affects both systems, and barely
//! changes their ratio.

/// The ratio of our system's result to the other system's result, for each round.
#[derive(Debug, Clone)]
pub struct Ratios {
    rounds: Vec<f64>,
}

impl Ratios {
    pub fn of(ours: impl IntoIterator<Item = f64>, theirs: impl IntoIterator<Item = f64>) -> Ratios {
        Ratios { rounds: ours.into_iter().zip(theirs).map(|(ours, theirs)| ours / theirs).collect() }
    }

    pub fn median(&self) -> f64 {
        median(self.rounds.iter().copied())
    }

    /// Returns a 95% confidence interval for the median, or `None` if there are too few rounds. The number of ratios
    /// below the true median is binomial, so the interval needs no assumption about their distribution.
    pub fn confidence_interval_of_median(&self) -> Option<(f64, f64)> {
        const FEWEST_ROUNDS: usize = 15;
        let (mut sorted, count) = (self.rounds.clone(), self.rounds.len());
        if count < FEWEST_ROUNDS {
            return None;
        }
        sorted.sort_by(f64::total_cmp);
        let outside = ((count as f64 - 1.96 * (count as f64).sqrt() - 1.0) / 2.0) as usize;
        Some((sorted[outside], sorted[count - 1 - outside]))
    }

    /// Formats the ratios in the order they were measured. If there are many ratios, formats the 95% confidence
    /// interval of their median instead.
    pub fn each(&self) -> String {
        if let Some((low, high)) = self.confidence_interval_of_median() {
            return format!("median of {} turns, 95% interval {low:.2} to {high:.2}", self.rounds.len());
        }
        let rounds: Vec<_> = self.rounds.iter().map(|ratio| format!("{ratio:.2}")).collect();
        format!("rounds {}", rounds.join(" "))
    }
}

/// Returns the median: the upper middle value for an even count, and NaN for no values.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratio_is_the_median_of_per_round_ratios() {
        let ratios = Ratios::of([100.0, 10.0, 90.0], [50.0, 20.0, 30.0]);
        assert_eq!(ratios.median(), 2.0);
        assert_eq!(ratios.each(), "rounds 2.00 0.50 3.00");
    }

    #[test]
    fn confidence_interval_of_35_sorted_ratios_spans_the_12th_to_the_24th() {
        let ratios = Ratios::of((1..=35).rev().map(f64::from), [1.0; 35]);
        assert_eq!(ratios.each(), "median of 35 turns, 95% interval 12.00 to 24.00");
    }

    #[test]
    fn median_of_no_values_is_nan() {
        assert!(median([]).is_nan());
        assert_eq!(median([3.0, 1.0, 2.0]), 2.0);
    }
}

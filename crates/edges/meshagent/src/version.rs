//! Compares the versions of MeshAgent's libraries.

/// True if `version`, such as `0.31.4`, is older than `release`. A text of another form counts as new.
pub fn is_before(version: &str, release: [u32; 3]) -> bool {
    let numbers: Result<Vec<u32>, _> = version.splitn(3, '.').map(str::parse).collect();
    numbers.is_ok_and(|numbers| numbers[..] < release[..])
}

#[cfg(test)]
mod tests {
    #[test]
    fn versions_compare_by_their_numbers() {
        let older =
            ["0.6.0", "0.36.2", "0.36.3", "0.100.0", "1.0.0", ""].map(|text| super::is_before(text, [0, 36, 3]));
        assert_eq!(older, [true, true, false, false, false, false]);
    }
}

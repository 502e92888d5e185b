//! Parses timestamps such as `2030-01-31T09:00:00Z`.

use prost_types::Timestamp;

/// Parses a timestamp. Rejects a timestamp without a time zone, because its meaning is ambiguous.
pub fn moment(text: &str) -> Result<Timestamp, String> {
    let moment = text.parse().map_err(|_| "must be a time with its zone, such as 2030-01-31T09:00:00Z".to_owned())?;
    let time = text.split_once(['T', 't', ' ']).map_or("", |(_, time)| time);
    if time.contains(['Z', 'z', '+', '-']) {
        return Ok(moment);
    }
    let whole = if time.is_empty() { format!("{text}T00:00:00") } else { text.to_owned() };
    Err(format!("must be a time with its zone: {whole}Z for UTC, or {whole}+01:00 for an hour ahead of it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamp_without_time_zone_is_rejected() {
        let seconds = |text: &str| moment(text).map(|moment| moment.seconds);
        for text in
            ["2030-01-31T09:00:00Z", "2030-01-31 09:00:00z", "2030-01-31t10:00:00+01:00", "2030-01-31T04:00:00-05:00"]
        {
            assert_eq!(seconds(text), Ok(1_896_080_400), "{text}");
        }
        let refused = |text: &str| seconds(text).unwrap_err();
        assert!(refused("2030-01-31T09:00:00").contains("2030-01-31T09:00:00Z for UTC"));
        assert!(refused("2030-01-31").contains("2030-01-31T00:00:00+01:00"));
        assert!(refused("tomorrow").ends_with("such as 2030-01-31T09:00:00Z"));
    }
}

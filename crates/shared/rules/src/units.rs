//! Parses durations and sizes.

use std::time::Duration;

const SECOND_MS: u64 = 1_000;
const DAY_MS: u64 = 86_400 * SECOND_MS;
/// Longest time to wait for anything.
const TIMEOUT_MAX_MS: u64 = 7 * DAY_MS;
/// Oldest age that can be asked for: a hundred years.
const AGE_MAX_MS: u64 = 36_525 * DAY_MS;

const TIMEOUT_EXAMPLES: &str = "500ms, 10s, 2m or 1h";
const AGE_EXAMPLES: &str = "30d, 12h or 10m";

/// Parses a duration of up to a week: `10s`, `500ms`, `2m`, `1h`, `1d`, `1w`. A bare number is seconds.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    match parse_ms(text, TIMEOUT_EXAMPLES)? {
        ms if ms > TIMEOUT_MAX_MS => Err("it must be at most a week".into()),
        ms => Ok(Duration::from_millis(ms)),
    }
}

/// Parses an age of up to a century. Unlike [`parse_duration`], it requires a unit: otherwise files that were
/// meant to stay for 30 days could be deleted after 30 seconds.
pub fn parse_age(text: &str) -> Result<Duration, String> {
    if split_digits(text).1.is_empty() {
        return Err(format!("add a unit, for example {AGE_EXAMPLES}"));
    }
    match parse_ms(text, AGE_EXAMPLES)? {
        ms if ms > AGE_MAX_MS => Err("it must be at most 36525d".into()),
        ms => Ok(Duration::from_millis(ms)),
    }
}

/// Parses a positive whole number and its unit into milliseconds. Errors suggest `examples`.
fn parse_ms(text: &str, examples: &str) -> Result<u64, String> {
    let (number, unit) = split_digits(text);
    let ms_per_unit = match unit {
        "ms" => 1,
        "s" | "" | "sec" | "second" | "seconds" => SECOND_MS,
        "m" | "min" | "minute" | "minutes" => 60 * SECOND_MS,
        "h" | "hour" | "hours" => 3_600 * SECOND_MS,
        "d" | "day" | "days" => DAY_MS,
        "w" | "week" | "weeks" => 7 * DAY_MS,
        "y" | "year" | "years" => 365 * DAY_MS,
        "M" | "mo" | "month" | "months" => {
            return Err("months differ in length; use days, such as 31d".into());
        }
        _ if number.is_empty() => return Err(format!("use for example {examples}")),
        _ if unit.starts_with('-') => return Err(format!("give a length of time, not a date: {examples}")),
        _ => return Err(format!("`{unit}` is not a unit; use for example {examples}")),
    };

    let number: u32 = number.parse().map_err(|_| format!("use for example {examples}"))?;
    match u64::from(number).saturating_mul(ms_per_unit) {
        0 => Err("it must be greater than zero".into()),
        ms => Ok(ms),
    }
}

/// Parses a size into bytes, rounded down: `20GiB`, `1.5TB`, `100B`. It requires a unit, because a limit that
/// is too small by mistake could delete files.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let (whole, rest) = split_digits(text);
    let (decimals, unit) = rest.strip_prefix('.').map_or(("0", rest), split_digits);
    let bytes_per_unit: u128 = match unit.to_ascii_lowercase().as_str() {
        "b" => 1,
        "" => return Err("add a unit, for example 500MB or 1.5GiB".into()),
        "kb" => 1_000,
        "mb" => 1_000_000,
        "gb" => 1_000_000_000,
        "tb" => 1_000_000_000_000,
        "k" | "kib" => 1 << 10,
        "m" | "mib" => 1 << 20,
        "g" | "gib" => 1 << 30,
        "t" | "tib" => 1 << 40,
        _ => return Err(format!("`{unit}` is not a unit; use for example 500MB or 1.5GiB")),
    };

    // Many countries write three thousand as 3.000. A limit 1000 times too small would evict pictures.
    if decimals.len() == 3 && whole != "0" {
        return Err(format!("the point is ambiguous; write {whole}{decimals}{unit}, or use fewer decimals"));
    }

    let parse = |digits: &str| digits.parse::<u64>().map_err(|_| "use for example 500MB or 1.5GiB");
    // Calculate in integers, because a float cannot represent 4.35 exactly.
    let divisor = 10_u128.saturating_pow(decimals.len() as u32);
    let whole_bytes = u128::from(parse(whole)?) * bytes_per_unit;
    let fraction_bytes = u128::from(parse(decimals)?) * bytes_per_unit / divisor;

    match u64::try_from(whole_bytes + fraction_bytes) {
        Err(_) => Err("the size is too large".into()),
        Ok(0) => Err("it must be greater than zero".into()),
        Ok(bytes) => Ok(bytes),
    }
}

/// Splits the text into its leading digits and the rest.
fn split_digits(text: &str) -> (&str, &str) {
    text.split_at(text.len() - text.trim_start_matches(|c: char| c.is_ascii_digit()).len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_units() {
        for (text, ms) in [("10s", 10_000), ("500ms", 500), ("2m", 120_000), ("1h", 3_600_000)] {
            assert_eq!(parse_duration(text), Ok(Duration::from_millis(ms)), "{text}");
            assert_eq!(parse_age(text), Ok(Duration::from_millis(ms)), "{text}");
        }

        assert_eq!(parse_duration("7"), Ok(Duration::from_secs(7)));
        assert!(parse_age("7").is_err(), "30 without a unit would be taken for days");
        for bad in ["", "s", "-1s", "1.5s", "10x", "0", "0ms", "99999999999s", "200h"] {
            assert!(parse_duration(bad).is_err(), "{bad}");
        }

        assert_eq!(parse_age("30d"), Ok(Duration::from_secs(30 * 86_400)));
        assert!(parse_age("40000d").is_err());
        assert!(parse_age("always").unwrap_err().ends_with("30d, 12h or 10m"), "all of these are accepted");
    }

    #[test]
    fn weeks_and_years() {
        for (text, days) in [("4w", 28), ("1y", 365), ("2weeks", 14), ("100y", 36_500)] {
            assert_eq!(parse_age(text), Ok(Duration::from_secs(days * 86_400)), "{text}");
        }
        assert_eq!(parse_duration("1w"), parse_duration("7d"));
        for bad in ["101y", "4294967295y", "6M", "6mo", "y"] {
            assert!(parse_age(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn sizes_have_units() {
        for (text, bytes) in
            [("20GiB", 20 << 30), ("20g", 20 << 30), ("500MB", 500_000_000), ("1kb", 1_000), ("7b", 7)]
        {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
        for bad in ["", "7", "GiB", "-1", "10x", "0", "0MB", "99999999999TiB"] {
            assert!(parse_size(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_point_that_may_separate_thousands_is_refused() {
        assert!(parse_size("3.000MB").unwrap_err().contains("write 3000MB"));
        assert_eq!(parse_size("0.125MB"), Ok(125_000));
    }

    #[test]
    fn sizes_may_have_decimals() {
        for (text, bytes) in
            [("1.5GiB", 3 << 29), ("4.35GB", 4_350_000_000), ("1.05kb", 1_050), ("0.1KiB", 102)]
        {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }

        let tiny = format!("0.{}1TiB", "0".repeat(50));
        for bad in ["1.5", "1.GiB", ".5GiB", "1,5GiB", "1.2.3GiB", "0.0GiB", "0.5B", "16777216.5TiB", &tiny] {
            assert!(parse_size(bad).is_err(), "{bad}");
        }
    }
}

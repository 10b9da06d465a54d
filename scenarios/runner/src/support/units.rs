//! Durations and sizes on the command line and in output.

use std::time::Duration;

pub use stormglass_sim::text::span;

/// Parses a duration that is not zero.
pub fn duration(text: &str) -> Result<Duration, String> {
    match duration_or_zero(text)? {
        Duration::ZERO => Err(format!("'{text}' is not a duration above zero")),
        duration => Ok(duration),
    }
}

/// Parses a duration such as `500ms`, `1.5h` or `1m30s`. A number alone is seconds.
pub fn duration_or_zero(text: &str) -> Result<Duration, String> {
    let parsed = match text.trim().parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        // In upper case, `1M` would be a month.
        Err(_) => humantime::parse_duration(&text.to_lowercase()).ok(),
    };
    parsed.ok_or_else(|| format!("'{text}' is not a duration: write 500ms, 60s, 2m or 1h30m"))
}

/// Parses a date, `2026-01-31` or `2026-01-31T12:00:00Z`, as the time since the Unix epoch.
pub fn date(text: &str) -> Result<Duration, String> {
    let time = humantime::parse_rfc3339_weak(text)
        .or_else(|_| humantime::parse_rfc3339_weak(&format!("{text}T00:00:00Z")));
    let since = time.ok().and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
    // Clocks count nanoseconds in 64 bits.
    since.filter(|since| since.as_nanos() < i64::MAX as u128).ok_or_else(|| {
        format!("'{text}' is not a date from 1970 to 2261: write 2026-01-31 or 2026-01-31T12:00:00Z")
    })
}

/// Parses a size that is not zero.
pub fn bytes(text: &str) -> Result<u64, String> {
    match bytes_or_zero(text)? {
        0 => Err(format!("'{text}' is not a size above zero")),
        bytes => Ok(bytes),
    }
}

/// Parses a size such as `512M`, `4g` or `1.5 GB`. All units are powers of 1024, and a number alone is bytes.
pub fn bytes_or_zero(text: &str) -> Result<u64, String> {
    let size = parse_size::Config::new().with_binary().parse_size(text);
    size.map_err(|_| format!("'{text}' is not a size: write 512M or 4G"))
}

/// Describes a number of runs a second.
pub fn pace(rate: f64) -> String {
    match rate {
        10.0.. | ..=0.0 => format!("{rate:.0} runs/s"),
        1.0.. => format!("{rate:.1} runs/s"),
        _ => format!("{:.1} s/run", 1.0 / rate),
    }
}

/// Formats a time for which someone waits, in seconds, minutes, hours or days.
pub fn real_time(time: Duration) -> String {
    match time.as_secs_f64() {
        ..120.0 => span(time),
        seconds @ ..7200.0 => format!("{:.0} min", seconds / 60.0),
        seconds @ ..172_800.0 => format!("{:.1} h", seconds / 3600.0),
        seconds => format!("{:.0} days", seconds / 86_400.0),
    }
}

pub fn plural(noun: &str) -> String {
    if noun.ends_with("sh") || noun.ends_with("ss") { format!("{noun}es") } else { format!("{noun}s") }
}

/// Returns a number with a noun: "1 run", "2 crashes".
pub fn counted(number: u64, noun: &str) -> String {
    if number == 1 { format!("1 {noun}") } else { format!("{number} {}", plural(noun)) }
}

pub fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_with_their_units() {
        let ms = |text| duration(text).map(|duration| duration.as_millis());
        assert_eq!(
            (ms("60s"), ms("500ms"), ms("2m"), ms("1h"), ms("0.5")),
            (Ok(60_000), Ok(500), Ok(120_000), Ok(3_600_000), Ok(500))
        );
        for same in ["90", "90.", "1m30s", "1.5m", "1M 30S", "90 seconds"] {
            assert_eq!(ms(same), Ok(90_000), "{same}");
        }
        assert_eq!(["0", "0 ms"].map(duration_or_zero), [Ok(Duration::ZERO), Ok(Duration::ZERO)]);
        for bad in ["", "s", "1x", "inf", "-1s", "0s", "1e9h", "99999999999999999999h"] {
            assert!(duration(bad).unwrap_err().contains(&format!("'{bad}'")), "{bad}");
        }
    }

    #[test]
    fn sizes_are_powers_of_1024_in_any_spelling() {
        for same in ["4G", "4g", "4GB", "4 GiB", "4096m", "4294967296"] {
            assert_eq!(bytes(same), Ok(4 << 30), "{same}");
        }
        assert_eq!((bytes("1.5k"), bytes_or_zero("0")), (Ok(1536), Ok(0)));
        for bad in ["", "G", "0", "-1G", "4 apples", "99999999999999999999G"] {
            assert!(bytes(bad).unwrap_err().contains(&format!("'{bad}'")), "{bad}");
        }
    }

    #[test]
    fn durations_are_formatted_with_three_digits() {
        let text_of = |nanos: u64| span(Duration::from_nanos(nanos));
        let expected = [
            (0, "0 ns"),
            (999, "999 ns"),
            (1_000, "1 µs"),
            (40_000_000, "40 ms"),
            (999_999_999, "1 s"),
            (3_214_000_000, "3.21 s"),
            (12_000_000_000, "12 s"),
            (125_400_000_000, "125 s"),
        ];
        for (nanos, text) in expected {
            assert_eq!(text_of(nanos), text);
        }
    }
}

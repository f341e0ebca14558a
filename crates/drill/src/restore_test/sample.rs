//! Selects a random sample of the streams in a backup.

use std::str::FromStr;

use super::backup_input::StreamInput;
use super::record::SampleRecord;

#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub enum Sample {
    #[default]
    Everything,
    Streams(usize),
    /// A percentage of the streams, but at least one.
    Percent(f64),
}

impl FromStr for Sample {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let error = || {
            format!(
                "`{text}` is not valid; use a number of streams such as 5, or a percentage such as 10%"
            )
        };
        if let Some(percent) = text.strip_suffix('%') {
            let percent: f64 = percent.trim().parse().map_err(|_| error())?;
            return if percent > 0.0 && percent <= 100.0 {
                Ok(Self::Percent(percent))
            } else {
                Err(error())
            };
        }
        match text.parse() {
            Ok(0) | Err(_) => Err(error()),
            Ok(streams) => Ok(Self::Streams(streams)),
        }
    }
}

impl Sample {
    /// Selects streams at random. Returns them with a record of the selection, unless all streams were selected.
    pub(super) fn select(
        self,
        streams: &[StreamInput],
        seed: u64,
    ) -> (Vec<StreamInput>, Option<SampleRecord>) {
        let total = streams.len();
        let size = match self {
            Self::Everything => total,
            Self::Streams(count) => count.min(total),
            Self::Percent(percent) => percentage_of(total, percent),
        };
        if size == total {
            return (streams.to_vec(), None);
        }
        let mut random = fastrand::Rng::with_seed(seed);
        let mut selected = random.choose_multiple(0..total, size);
        selected.sort_unstable();
        let left_out = (0..total).filter(|index| selected.binary_search(index).is_err());
        let left_out = left_out.map(|index| streams[index].name.clone()).collect();
        let selected: Vec<_> = selected
            .iter()
            .map(|index| streams[*index].clone())
            .collect();
        let bytes =
            |streams: &[StreamInput]| streams.iter().map(|stream| stream.archive_bytes).sum();
        let record = SampleRecord {
            streams: size,
            of_streams: total,
            bytes: bytes(&selected),
            of_bytes: bytes(streams),
            seed,
            left_out,
        };
        (selected, Some(record))
    }
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::cast_precision_loss,
    reason = "the result is between one and the number of streams"
)]
fn percentage_of(total: usize, percent: f64) -> usize {
    let share = (total as f64 * percent / 100.0).ceil() as usize;
    share.clamp(1, total)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn streams(count: u64) -> Vec<StreamInput> {
        let stream = |number: u64| StreamInput {
            archive_bytes: number,
            ..StreamInput::unknown(&format!("S{number}"))
        };
        (1..=count).map(stream).collect()
    }

    #[test]
    fn samples_are_parsed_from_numbers_and_percentages() {
        assert_eq!("5".parse(), Ok(Sample::Streams(5)));
        assert_eq!("12.5%".parse(), Ok(Sample::Percent(12.5)));
        for invalid in ["", "0", "-1", "0%", "101%", "x", "5 streams"] {
            assert!(invalid.parse::<Sample>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn the_same_seed_selects_the_same_streams() {
        let all = streams(10);
        let (selected, record) = Sample::Percent(25.0).select(&all, 7);
        let record = record.unwrap();
        assert_eq!(
            (selected.len(), record.streams, record.of_streams),
            (3, 3, 10)
        );
        assert_eq!((record.left_out.len(), record.of_bytes), (7, 55));
        let mut names = selected.iter().map(|stream| &stream.name);
        assert!(names.all(|name| !record.left_out.contains(name)));
        let repeated = Sample::Percent(25.0).select(&all, 7).1.unwrap();
        assert_eq!(repeated, record);
    }

    #[test]
    fn a_sample_of_all_streams_has_no_record() {
        let all = streams(10);
        assert!(Sample::Streams(10).select(&all, 7).1.is_none());
        assert!(Sample::Everything.select(&all, 7).1.is_none());
        assert_eq!(Sample::Percent(0.1).select(&all, 7).0.len(), 1);
    }
}

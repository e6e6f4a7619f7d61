//! Predicts the size of a log's output from a few samples.
//!
//! The first samples are evenly spread. Where two neighbours differ much, another sample is taken between them. So an even log costs few
//! samples, and a change of codec, or the end of the compacted part, is found as by a binary search.

use std::ops::Range;

use crate::log::partition::Places;
use crate::units::{Offset, Position};
use crate::view::formats::format::Format;
use crate::view::records::partition_view::PartitionView;
use crate::view::records::visible::BatchReader;

/// The first samples divide a log into so many parts. Each sample of a remote log takes a round trip.
const LOCAL_PARTS: u32 = 8;
const REMOTE_PARTS: u32 = 2;
/// No more samples are added beyond these limits.
const MAX_SAMPLES: usize = 24;
const MAX_STORED_BYTES: usize = 8 << 20;
/// The rest of a sample is not rendered after this much output.
const MAX_OUTPUT_BYTES: u64 = 256 << 10;
/// The share of the whole size that may stay in doubt between two samples.
const TOLERANCE: f64 = 0.25;

/// The samples of one log in one format, in the order of their places. There is at least one.
#[derive(Debug)]
pub(crate) struct Profile(Vec<Point>);

#[derive(Debug, Clone, Copy)]
struct Point {
    /// From 0 at the start of the log to 1 at its end. So a profile also serves a log that has grown, or another partition.
    share: f64,
    per_place: Sizes,
    per_offset: Sizes,
    sampled_bytes: usize,
    sampled_places: f64,
}

/// The bytes that some records take.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sizes {
    pub(crate) output: f64,
    pub(crate) stored: f64,
}

/// The records of a log that a file has.
pub(crate) struct Excerpt {
    pub(crate) offsets: Range<Offset>,
    /// Set for a tail, which has only so many of the last records.
    pub(crate) last_records: Option<u64>,
}

impl Profile {
    /// Takes the samples. `None` if the start of the log can't be read.
    pub(crate) fn sample(view: &PartitionView, places: &Places<'_>, format: Format) -> Option<Self> {
        let point_at = |share| Point::sample(view, places, format, share);
        let parts = if view.partition.read_cost().is_far() { REMOTE_PARTS } else { LOCAL_PARTS };
        let mut profile = Self(vec![point_at(0.0)?]);
        for part in 1..=parts {
            let share = f64::from(part) / f64::from(parts);
            let before = *profile.0.last()?;
            let has_whole_log = before.sampled_places >= places.count() as f64;
            let point = if has_whole_log { None } else { point_at(share) };
            profile.0.push(point.unwrap_or(Point { share, ..before }));
        }
        while let Some(index) = profile.most_doubtful()
            && let Some(point) = point_at(profile.0[index].share.midpoint(profile.0[index + 1].share))
        {
            profile.0.insert(index + 1, point);
        }
        Some(profile)
    }

    /// Returns the index of the point after which another sample is worth its cost.
    fn most_doubtful(&self) -> Option<usize> {
        let sampled_bytes: usize = self.0.iter().map(|point| point.sampled_bytes).sum();
        if self.0.len() >= MAX_SAMPLES || sampled_bytes >= MAX_STORED_BYTES {
            return None;
        }
        let doubt_of = |(left, right): (&Point, &Point)| {
            (left.per_place.output - right.per_place.output).abs() * (right.share - left.share)
        };
        let doubts = self.neighbours().map(doubt_of).enumerate();
        let (index, doubt) = doubts.max_by(|(_, one), (_, other)| one.total_cmp(other))?;
        (doubt > TOLERANCE * self.integral(&(0.0..1.0), |sizes| sizes.output)).then_some(index)
    }

    /// Predicts the sizes of a part of a log.
    pub(crate) fn predict(&self, places: &Places<'_>, Excerpt { offsets, last_records }: &Excerpt) -> Sizes {
        let count = places.count().max(1) as f64;
        let own = places.of(offsets);
        let shares = own.start as f64 / count..own.end as f64 / count;
        let records = places.count_offsets(offsets).min(last_records.unwrap_or(u64::MAX)) as f64;
        let first_share = if last_records.is_some() { 1.0 } else { shares.start };
        let first_near = self.0.partition_point(|point| point.share < first_share).saturating_sub(1);
        let predict = |size: fn(Sizes) -> f64| {
            // The places of a few offsets may be those of their whole segment, or of several large batches.
            let largest = self.0[first_near..].iter().map(|point| size(point.per_offset)).fold(0.0, f64::max);
            (largest * records).min(count * self.integral(&shares, size))
        };
        Sizes { output: predict(|sizes| sizes.output), stored: predict(|sizes| sizes.stored) }
    }

    fn neighbours(&self) -> impl Iterator<Item = (&Point, &Point)> {
        self.0.iter().zip(self.0.iter().skip(1))
    }

    /// Returns the area under the straight lines between the points.
    fn integral(&self, shares: &Range<f64>, size: fn(Sizes) -> f64) -> f64 {
        let area = |(left, right): (&Point, &Point)| {
            let start = shares.start.max(left.share);
            let end = shares.end.min(right.share);
            let slope = (size(right.per_place) - size(left.per_place)) / (right.share - left.share);
            let height = size(left.per_place) + slope * (start.midpoint(end) - left.share);
            height * (end - start).max(0.0)
        };
        self.neighbours().map(area).sum()
    }
}

impl Point {
    fn sample(view: &PartitionView, places: &Places<'_>, format: Format, share: f64) -> Option<Self> {
        let (segment, sample) = places.sample((share * places.count() as f64) as u64)?;
        let reader = BatchReader::new(view, segment, Some(format));
        let mut output = 0;
        let mut stored = 0;
        let mut records = 0_u32;
        let mut sampled_places = 0.0;
        for batch in sample.batches() {
            view.shared.with_workspace(|workspace| {
                output += reader.batch_output(&batch, Position(0), workspace).ok()?.len() as u64;
                let visited = reader.visit(&batch, &mut workspace.decoder, |visible| {
                    for record in visible {
                        output += view.renderer.measure(format, &record, &mut workspace.scratch);
                        records += 1;
                    }
                });
                visited.ok()
            })?;
            stored += batch.bytes.len();
            sampled_places = sample.places_until(stored, batch.header.last_offset);
            if output >= MAX_OUTPUT_BYTES {
                break;
            }
        }
        let divided_by = |count: f64| Sizes { output: output as f64 / count, stored: stored as f64 / count };
        Some(Self {
            share,
            per_place: divided_by(sampled_places),
            per_offset: divided_by(records.max(1).into()),
            sampled_bytes: sample.stored_len(),
            sampled_places,
        })
    }
}

//! Collects measurements, and prints their medians and ratios.

use std::time::Duration;

use serde_json::json;

/// The measurements of several variants of one operation.
#[derive(Debug)]
pub struct Comparison {
    title: String,
    /// The name of the variant under test. Each printed ratio is this variant's median divided by
    /// another variant's median.
    subject: &'static str,
    unit: &'static str,
    /// The variants, in the order in which they were first measured.
    variants: Vec<Variant>,
}

#[derive(Debug)]
struct Variant {
    name: &'static str,
    /// One measurement per round. Never empty.
    samples: Vec<f64>,
}

impl Variant {
    /// Returns the median sample. For an even count, this is the greater of the middle two.
    fn median(&self) -> f64 {
        let mut samples = self.samples.clone();
        samples.sort_by(f64::total_cmp);
        samples[samples.len() / 2]
    }
}

impl Comparison {
    /// Creates a comparison of durations, which are printed in microseconds.
    pub fn new(title: impl Into<String>, subject: &'static str) -> Self {
        Self::with_unit(title, subject, "us")
    }

    /// Creates a comparison of sizes in bytes.
    pub fn of_bytes(title: &'static str, subject: &'static str) -> Self {
        Self::with_unit(title, subject, "bytes")
    }

    /// Creates a comparison of values in `unit`.
    pub fn with_unit(title: impl Into<String>, subject: &'static str, unit: &'static str) -> Self {
        Self {
            title: title.into(),
            subject,
            unit,
            variants: Vec::new(),
        }
    }

    /// Records one round's duration for the variant `name`.
    pub fn add(&mut self, name: &'static str, duration: Duration) {
        self.add_sample(name, duration.as_secs_f64() * 1e6);
    }

    /// Records one round's measurement for the variant `name`, in this comparison's unit.
    pub fn add_sample(&mut self, name: &'static str, sample: f64) {
        match self
            .variants
            .iter_mut()
            .find(|variant| variant.name == name)
        {
            Some(variant) => variant.samples.push(sample),
            None => self.variants.push(Variant {
                name,
                samples: vec![sample],
            }),
        }
    }

    /// Returns `true` if no variant has been measured.
    pub fn is_empty(&self) -> bool {
        self.variants.is_empty()
    }

    /// Prints the title, then one line per variant with its median and ratio. Prints nothing if no
    /// variant has been measured.
    pub fn print(&self) {
        let Some(subject) = self.measured_subject() else {
            return;
        };
        println!("{}", self.title);
        let name_lengths = self.variants.iter().map(|variant| variant.name.len());
        let width = name_lengths.fold(14, usize::max);
        for variant in &self.variants {
            let median = variant.median();
            print!("  {:<width$} {median:>10.0} {}", variant.name, self.unit);
            let ratio = subject.median() / median;
            if ratio.is_finite() {
                print!("   {} takes {ratio:.2} of it", subject.name);
            }
            println!();
        }
    }

    /// Prints one line of JSON per variant.
    pub fn print_json(&self) {
        let Some(subject) = self.measured_subject() else {
            return;
        };
        for variant in &self.variants {
            let median = variant.median();
            let line = json!({
                "what": self.title,
                "way": variant.name,
                format!("median_{}", self.unit): median,
                "measured": subject.name,
                "ratio": subject.median() / median,
                "rounds": self.variants[0].samples.len(),
            });
            println!("{line}");
        }
    }

    /// Returns the variant under test. If `--only` has excluded it, returns the last variant
    /// instead, because baselines are measured first.
    fn measured_subject(&self) -> Option<&Variant> {
        self.variants
            .iter()
            .find(|variant| variant.name == self.subject)
            .or(self.variants.last())
    }
}

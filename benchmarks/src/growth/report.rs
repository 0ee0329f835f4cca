//! Prints each operation's median cost at both sizes, and their ratio.

use serde_json::json;

use super::bench::Sample;
use super::table::Operation;

/// A greater ratio is marked. The ideal is 1, and a quadratic operation or a scan approaches 10.
const MAX_GROWTH: f64 = 2.0;

pub fn print(operations: &[Operation], is_json: bool) {
    let width = operations
        .iter()
        .map(|it| it.name.len())
        .fold(0, usize::max);
    if !is_json {
        let columns = "per               size          us     size          us  growth";
        println!("{:width$}  {columns}", "operation");
    }
    for operation in operations.iter().filter(|it| !it.has_failed) {
        let [small, large] = operation.samples.clone().map(Sample::median);
        let growth = large.micros / small.micros;
        let (name, per) = (&operation.name, operation.item.unwrap_or("call"));
        let mark = match operation.item {
            _ if growth <= MAX_GROWTH => None,
            Some(_) => Some("not linear"),
            None => Some("not flat"),
        };
        if is_json {
            let line = json!({
                "what": name,
                "per": per,
                "small_size": small.size,
                "small_median_us": small.micros,
                "large_size": large.size,
                "large_median_us": large.micros,
                "growth": growth,
                "mark": mark,
                "rounds": operation.samples[0].len(),
            });
            println!("{line}");
        } else {
            let [small, large] =
                [small, large].map(|it| format!("{:8} {:11.1}", it.size, it.micros));
            let mark = mark.map(|mark| format!("  {mark}")).unwrap_or_default();
            println!("{name:width$}  {per:13} {small} {large} {growth:7.2}{mark}");
        }
    }
}

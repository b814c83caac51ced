//! What no peer takes part in, measured by `loglane bench` beside the bare machine: many readers, a tail beside old data,
//! and appends that come when they are due.

use serde_json::Value;
use std::fmt::Write;

/// How far a figure may be from that of the bare machine.
enum Wanted {
    AtLeast(f64),
    AtMost(f64),
    /// Shown, and nothing promised.
    Nothing,
}

struct Row {
    what: String,
    /// What is so many times that of the bare machine.
    figure: &'static str,
    times: f64,
    wanted: Wanted,
}

/// Markdown of lines that `loglane bench --json` printed; nothing if there are none.
pub fn write(lines: &[Value]) -> Result<String, std::fmt::Error> {
    let mut out = String::new();
    let mut rows = lines.iter().flat_map(rows).peekable();
    if rows.peek().is_some() {
        writeln!(
            out,
            "\n## Beside the bare machine\n\n| work | | is | wanted | met |\n|---|---|---|---|---|"
        )?;
    }
    for Row { what, figure, times, wanted } in rows {
        let (wanted, met) = match wanted {
            Wanted::AtLeast(least) => (format!("at least {least}"), Some(times >= least)),
            Wanted::AtMost(most) => (format!("at most {most}"), Some(times <= most)),
            Wanted::Nothing => (String::new(), None),
        };
        let met = met.map_or("", |met| if met { "yes" } else { "**no**" });
        writeln!(out, "| {what} | {figure} | {times:.2} | {wanted} | {met} |")?;
    }
    Ok(out)
}

fn rows(line: &Value) -> Vec<Row> {
    let number = |key: &str| line[key].as_f64().unwrap_or(f64::NAN);
    let row = |what: &str, figure, times, wanted| Row { what: what.into(), figure, times, wanted };
    match line["bench"].as_str() {
        Some("copy") => {
            let gigabytes = number("bytes_per_s") / 1e9;
            vec![row("memory copied by one thread", "GB/s", gigabytes, Wanted::Nothing)]
        }
        Some("fetch") => {
            let kib = number("chunk_bytes") / 1024.0;
            let what =
                format!("fetch by sendfile, {} consumers, {kib} KiB a call", line["consumers"]);
            let cpu = number("cpu_s_per_gb") / number("limit_cpu_s_per_gb");
            let limit = number("limit_bytes_per_s") / 1e9;
            vec![
                row(&what, "a bare sendfile loop, GB/s", limit, Wanted::Nothing),
                row(&what, "bytes/s, of that loop's", number("ratio"), Wanted::AtLeast(0.95)),
                row(&what, "CPU for a byte, of the same", cpu, Wanted::AtMost(1.05)),
            ]
        }
        Some("tail") => {
            let what = format!("a reader at the end, {} records/s", line["rate"]);
            let figure = "p99 beside a reader of old data, of that without";
            vec![row(&what, figure, number("ratio"), Wanted::AtMost(2.0))]
        }
        Some("paced") => {
            let what = format!("durable appends at {} % of the peak", line["load_percent"]);
            let is_promised = line["load_percent"] == 50;
            let wanted = if is_promised { Wanted::AtMost(2.0) } else { Wanted::Nothing };
            vec![row(&what, "p99.9, of that of bare writes", number("ratio"), wanted)]
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_is_worse_than_wanted_is_not_met() {
        let lines = [
            json!({"bench": "fetch", "consumers": 8, "ratio": 0.96, "cpu_s_per_gb": 0.24, "limit_cpu_s_per_gb": 0.2}),
            json!({"bench": "paced", "load_percent": 50, "ratio": 3.5}),
            json!({"bench": "paced", "load_percent": 90, "ratio": 9.0}),
        ];
        let report = write(&lines).expect("a string takes all");
        assert!(report.contains("| 0.96 | at least 0.95 | yes |"), "{report}");
        assert!(report.contains("| 1.20 | at most 1.05 | **no** |"), "{report}");
        assert!(report.contains("| 3.50 | at most 2 | **no** |"), "{report}");
        assert!(report.contains("| 9.00 |  |  |"), "{report}");
        assert_eq!(write(&[]).expect("a string takes all"), "", "a table without rows");
    }
}

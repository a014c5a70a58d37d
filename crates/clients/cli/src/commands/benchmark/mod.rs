//! `benchmark`: measures the rates and latencies of a cluster that may be in use.
//!
//! It writes a bounded amount under a random prefix outside all buckets, and only if the disks have space for
//! it. It deletes its keys after an error or a signal too; where that fails, it prints the command that does.

mod json;
mod load;
mod space;

use std::{pin::pin, sync::Arc, time::Duration};

use client::{Client, Error, Kind};

use self::json::Measurement;
use self::load::LoadGenerator;
use crate::{
    cluster::connect::connect,
    input::{args::parse_duration, settings::Settings},
    process::{
        exit::Exit,
        interrupt::{interrupted_or_hung_up, unless_interrupted},
    },
    terminal::{
        console::Console,
        text::{size, table},
    },
};

#[derive(clap::Args)]
pub struct Benchmark {
    /// The longest time for each of the six measurements
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "3s")]
    pub time: Duration,
}

pub async fn benchmark(args: Benchmark, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let mut client = connect(settings).await?;
    client.options.timeout = settings.options().timeout;
    space::check(&client).await?;

    let prefix = unused_prefix(&client).await?;
    let cleanup_advice =
        format!("`rusty-kv delete --prefix {prefix} --yes` deletes what is left of the benchmark");
    console.message(&format!("measuring, with temporary keys under {prefix}"));

    let load = Arc::new(LoadGenerator::new(client.clone(), prefix.clone(), args.time));
    let mut work = pin!(async {
        let measured = load.measure_all().await;
        (measured, delete_keys(&client, &prefix).await)
    });
    let (measured, deleted) = tokio::select! {
        results = &mut work => results,
        signal = interrupted_or_hung_up() => {
            signal?;
            // Let the writes in flight finish: an abandoned one could take effect after the deletion.
            load.stop();
            console.warn("rusty-kv: interrupted; deleting the keys of the benchmark");
            if !matches!(unless_interrupted(work).await?, Some((Ok(_), Ok(())))) {
                console.warn(&format!("  {cleanup_advice}"));
            }
            return Ok(Exit::Interrupted);
        }
    };

    // A write whose outcome is unknown may still create its key after the deletion.
    let may_remain = deleted.is_err() || measured.as_ref().is_err_and(|error| error.kind == Kind::Unknown);
    let result = measured.and_then(|measurements| print(&measurements, console)).and(deleted);
    result
        .map(|()| Exit::Done)
        .map_err(|error| if may_remain { Error { next: cleanup_advice, ..error } } else { error })
}

/// Picks a random prefix, and checks that it has no keys. It begins with an underscore, which no bucket's
/// name has, so no bucket's rules apply to it.
async fn unused_prefix(client: &Client) -> Result<String, Error> {
    let id = getrandom::u64()
        .map_err(|error| Error::file("cannot choose a prefix", std::io::Error::other(error.to_string())))?;
    let prefix = format!("_benchmark/{id:016x}/");
    match client.list(prefix.as_bytes(), b"", Some(1)).next_page().await? {
        None => Ok(prefix),
        Some(_) => Err(Error::new(Kind::NotExecuted, format!("there are keys under {prefix}"), "try again")),
    }
}

async fn delete_keys(client: &Client, prefix: &str) -> Result<(), Error> {
    let mut listing = client.list(prefix.as_bytes(), b"", None);
    while let Some(page) = listing.next_page().await? {
        for item in page {
            client.delete(&item.key, None).await?;
        }
    }
    Ok(())
}

fn print(measurements: &[Measurement], console: &Console) -> Result<(), Error> {
    if console.is_json() {
        return measurements.iter().try_for_each(|measurement| console.object(measurement));
    }

    let row = |measurement: &Measurement| {
        [
            measurement.operation.to_string(),
            size(measurement.value_bytes as u64),
            measurement.clients.to_string(),
            measurement.requests.to_string(),
            format!("{:.1}", measurement.requests_per_s),
            format!("{:.2}", measurement.requests_per_s * measurement.value_bytes as f64 / 1e6),
            format!("{:.1} ms", measurement.median_ms),
            format!("{:.1} ms", measurement.p99_ms),
        ]
    };
    let head = ["OPERATION", "SIZE", "CLIENTS", "REQUESTS", "PER SECOND", "MB/S", "MEDIAN", "P99"];
    console.data(table(head, measurements.iter().map(row).collect()).as_bytes())
}

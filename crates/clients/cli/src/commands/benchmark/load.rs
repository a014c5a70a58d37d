//! Sends the requests of the benchmark, and times them.
//!
//! Each client sends its next request when it has the response to the last. A measurement ends after its time
//! or its maximum number of requests, and only when no request is in flight.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use super::json::Measurement;
use client::{Client, Error, Kind, Sink, Source};
use tokio::task::JoinSet;

const VALUE_BYTES: usize = 100;
/// Small writes overwrite this many keys in turn.
const VALUE_KEYS: usize = 32;
const PICTURE_BYTES: usize = 512 << 10;
/// The most pictures that are uploaded: 32 MiB in total. The limits in `space` depend on that size.
const UPLOADS_MAX: usize = 64;
/// The most requests in any other measurement. It bounds the log's growth, and the memory for latencies.
const REQUESTS_MAX: usize = 50_000;
const MANY_CLIENTS: usize = 32;
/// The number of concurrent picture transfers: half of the uploads that a node accepts at a time, so that
/// cameras still get through.
const PICTURE_CLIENTS: usize = 4;

/// The kind of request that is measured. `Write` and `Read` use small values, the others pictures.
#[derive(Clone, Copy)]
enum Operation {
    Write,
    Read,
    Upload,
    Download,
}

/// Runs the measurements on keys below `prefix`.
pub struct LoadGenerator {
    client: Client,
    prefix: String,
    /// How long each measurement may keep sending requests.
    time_limit: Duration,
    stopped: AtomicBool,
}

impl LoadGenerator {
    pub fn new(client: Client, prefix: String, time_limit: Duration) -> LoadGenerator {
        LoadGenerator { client, prefix, time_limit, stopped: AtomicBool::new(false) }
    }

    /// Stops sending requests, which leaves the measurements incomplete. Requests in flight still finish.
    pub fn stop(&self) {
        self.stopped.store(true, Relaxed);
    }

    /// Runs the six measurements in turn. Reads and downloads use the keys that earlier ones have written.
    pub async fn measure_all(self: &Arc<Self>) -> Result<Vec<Measurement>, Error> {
        let write = self.measure(Operation::Write, 1, VALUE_KEYS).await?;
        let writes = self.measure(Operation::Write, MANY_CLIENTS, VALUE_KEYS).await?;
        let written_keys = writes.requests.min(VALUE_KEYS);
        let read = self.measure(Operation::Read, 1, written_keys).await?;
        let reads = self.measure(Operation::Read, MANY_CLIENTS, written_keys).await?;
        let uploads = self.measure(Operation::Upload, PICTURE_CLIENTS, UPLOADS_MAX).await?;
        let downloads = self.measure(Operation::Download, PICTURE_CLIENTS, uploads.requests).await?;
        Ok(vec![write, writes, read, reads, uploads, downloads])
    }

    /// Measures one operation with `clients` concurrent clients, which cycle through the first `keys` keys. A
    /// failed request stops all clients.
    async fn measure(
        self: &Arc<Self>,
        operation: Operation,
        clients: usize,
        keys: usize,
    ) -> Result<Measurement, Error> {
        let (name, kind, value_bytes, requests_max) = match operation {
            Operation::Write => ("write", "value", VALUE_BYTES, REQUESTS_MAX),
            Operation::Read => ("read", "value", VALUE_BYTES, REQUESTS_MAX),
            Operation::Upload => ("upload", "picture", PICTURE_BYTES, UPLOADS_MAX),
            Operation::Download => ("download", "picture", PICTURE_BYTES, REQUESTS_MAX),
        };

        let started_at = Instant::now();
        let next_number = Arc::new(AtomicUsize::new(0));
        let mut tasks = JoinSet::new();
        for _ in 0..clients {
            let load = self.clone();
            let next_number = next_number.clone();
            tasks.spawn(async move {
                let mut latencies = Vec::new();
                while !load.stopped.load(Relaxed)
                    && (latencies.is_empty() || started_at.elapsed() < load.time_limit)
                {
                    let number = next_number.fetch_add(1, Relaxed);
                    if number >= requests_max {
                        break;
                    }
                    let key = format!("{}{kind}-{:02}", load.prefix, number % keys);
                    let latency = load.request(operation, &key, value_bytes).await;
                    latencies.push(latency.inspect_err(|_| load.stop())?);
                }
                Ok(latencies)
            });
        }

        let results: Result<Vec<Vec<Duration>>, Error> = tasks.join_all().await.into_iter().collect();
        let elapsed = started_at.elapsed();
        let mut latencies = results?.concat();
        latencies.sort_unstable();

        Ok(Measurement {
            operation: name,
            value_bytes,
            clients,
            requests: latencies.len(),
            requests_per_s: (latencies.len() as f64 / elapsed.as_secs_f64() * 10.0).round() / 10.0,
            median_ms: percentile_ms(&latencies, 50),
            p99_ms: percentile_ms(&latencies, 99),
        })
    }

    /// Sends one request, and returns its latency. `bytes` is the size of the value to write, if any.
    async fn request(&self, operation: Operation, key: &str, bytes: usize) -> Result<Duration, Error> {
        let mut value = Vec::new();
        if matches!(operation, Operation::Write | Operation::Upload) {
            // Derive the value from the key, because equal pictures would be stored only once.
            value.resize(bytes, 0);
            blake3::Hasher::new().update(key.as_bytes()).finalize_xof().fill(&mut value);
        }

        let started_at = Instant::now();
        let exists = match operation {
            Operation::Write | Operation::Upload => {
                self.client.put(key.as_bytes(), Source::Bytes(value.into()), None, &mut |_, _| {}).await?;
                true
            }
            Operation::Read => self.client.get(key.as_bytes()).await?.is_some(),
            Operation::Download => {
                let mut sink = Sink::stream("memory", &mut value);
                self.client.download(key.as_bytes(), &mut sink, &mut |_, _| {}).await?.is_some()
            }
        };

        if !exists {
            let message = format!("{key} was written, but is absent");
            return Err(Error::new(
                Kind::Verification,
                message,
                "check whether another program deletes keys",
            ));
        }
        Ok(started_at.elapsed())
    }
}

/// Returns a percentile by the nearest-rank method, or 0 if there are no latencies.
fn percentile_ms(sorted: &[Duration], percent: usize) -> f64 {
    let rank = (sorted.len() * percent).div_ceil(100);
    sorted[..rank].last().map_or(0.0, |latency| latency.as_micros() as f64 / 1e3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_use_nearest_rank() {
        for (count, median, p99) in [(0, 0.0, 0.0), (1, 1.0, 1.0), (3, 2.0, 3.0), (200, 100.0, 198.0)] {
            let sorted: Vec<Duration> = (1..=count).map(Duration::from_millis).collect();
            assert_eq!((percentile_ms(&sorted, 50), percentile_ms(&sorted, 99)), (median, p99));
        }
    }
}

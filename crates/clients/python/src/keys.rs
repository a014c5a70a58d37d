//! The class `Client`: reads, writes and transfers.
//!
//! A write's `revision` is its condition: `None` for none, 0 for an absent key, or else the key's modify
//! revision. A write returns the new revision, or `None` if its condition is false.

use std::path::PathBuf;

use bytes::Bytes;
use client::{
    Check, Condition, Deleted, Options, Ready, Sink, Source, Transacted, Transaction, Value, Written,
};
use pyo3::{prelude::*, pybacked::PyBackedBytes};
use tokio::{io::DuplexStream, sync::Mutex};

use crate::{
    blocking::{Executor, ProcessLocal, duration},
    connect::connect,
    locks::LockQueue,
    transfer::{Running, Transfer},
    watch::{Watch, read_ahead},
};

/// The name of a file object in error messages.
const FILE_OBJECT: &str = "the file object";

#[pyclass(frozen, module = "rusty_kv._native")]
pub struct Client(ProcessLocal<client::Client>);

#[pymethods]
impl Client {
    #[new]
    fn new(
        py: Python<'_>,
        addresses: Option<&str>,
        token: Option<&str>,
        cluster: Option<String>,
        timeout: f64,
        who: &str,
    ) -> PyResult<Client> {
        let timeout = duration(timeout)?;
        let stall = timeout.max(Options::default().stall);
        let options = Options { timeout, stall, cluster, remember: true, ..Options::default() };
        let executor = Executor::current(py)?;
        Ok(Client(executor.bind(executor.run(py, connect(addresses, token, who, options))?)))
    }

    /// Returns a value of any size with its revision.
    fn get(&self, py: Python<'_>, key: &[u8]) -> PyResult<Option<(Vec<u8>, u64)>> {
        self.0.run(py, |client| async move {
            match client.get(key).await? {
                None => Ok(None),
                Some(Value::Inline(meta, value)) => Ok(Some((value.into(), meta.modify_revision))),
                Some(Value::Large(_)) => {
                    let mut value = Vec::new();
                    let meta =
                        client.download(key, &mut Sink::stream("memory", &mut value), &mut |_, _| {}).await?;
                    Ok(meta.map(|meta| (value, meta.modify_revision)))
                }
            }
        })
    }

    fn time_to_live(&self, py: Python<'_>, key: &[u8]) -> PyResult<Option<u64>> {
        Ok(self.0.run(py, |client| client.time_to_live(key))?.map(|left| left.as_secs()))
    }

    fn put(
        &self,
        py: Python<'_>,
        key: &[u8],
        value: PyBackedBytes,
        revision: Option<u64>,
    ) -> PyResult<Option<u64>> {
        self.0.run(py, |client| {
            store(client, key, Ready::of(Source::Bytes(Bytes::from_owner(value))), revision)
        })
    }

    fn put_path(
        &self,
        py: Python<'_>,
        key: &[u8],
        path: PathBuf,
        revision: Option<u64>,
    ) -> PyResult<Option<u64>> {
        self.0.run(py, |client| store(client, key, Ready::with_mtime(&path), revision))
    }

    fn begin_upload(&self, py: Python<'_>, key: Vec<u8>, revision: Option<u64>) -> PyResult<Transfer> {
        self.begin(py, move |client, pipe| async move {
            store(&client, &key, Ready::of(Source::Pipe(FILE_OBJECT.into(), Box::new(pipe))), revision).await
        })
    }

    fn put_expiring(
        &self,
        py: Python<'_>,
        key: &[u8],
        value: PyBackedBytes,
        revision: Option<u64>,
        ttl: f64,
    ) -> PyResult<Option<u64>> {
        let source = Source::Bytes(Bytes::from_owner(value));
        let ttl = duration(ttl)?;
        self.0
            .run(py, |client| client.put_for(key, source, revision.map(Condition::Revision), ttl))
            .map(new_revision)
    }

    /// Writes a value to a file, and returns its size; `None` if there is no such key.
    fn download_path(&self, py: Python<'_>, key: &[u8], path: PathBuf) -> PyResult<Option<u64>> {
        self.0.run(py, |client| async { fetch(client, key, Sink::file(&path).await?.with_mtime()).await })
    }

    fn begin_download(&self, py: Python<'_>, key: Vec<u8>) -> PyResult<Transfer> {
        self.begin(
            py,
            |client, pipe| async move { fetch(&client, &key, Sink::stream(FILE_OBJECT, pipe)).await },
        )
    }

    /// Returns whether this call has deleted the key.
    fn delete(&self, py: Python<'_>, key: &[u8], revision: Option<u64>) -> PyResult<bool> {
        Ok(self.0.run(py, |client| client.delete(key, revision.map(Condition::Revision)))? == Deleted::Done)
    }

    /// Applies `writes` if the keys have these `revisions` and `values`. A write without a value deletes its key.
    fn transact(
        &self,
        py: Python<'_>,
        revisions: Vec<(PyBackedBytes, u64)>,
        values: Vec<(PyBackedBytes, PyBackedBytes)>,
        writes: Vec<(PyBackedBytes, Option<PyBackedBytes>)>,
        ttl: Option<f64>,
    ) -> PyResult<Option<u64>> {
        let ttl = ttl.map(duration).transpose()?;
        let mut transaction = Transaction::new();
        for (key, revision) in revisions {
            transaction = transaction.require(&key, Check::Revision(revision));
        }
        for (key, value) in values {
            transaction = transaction.require(&key, Check::Value(Bytes::from_owner(value)));
        }
        for (key, value) in writes {
            transaction = match (value.map(Bytes::from_owner), ttl) {
                (None, _) => transaction.delete(&key),
                (Some(value), None) => transaction.set(&key, value),
                (Some(value), Some(ttl)) => transaction.set_for(&key, value, ttl),
            };
        }

        self.0.run(py, |client| client.transact(&transaction)).map(new_revision)
    }

    fn listing(&self, py: Python<'_>, prefix: &[u8]) -> PyResult<Listing> {
        let listing = self.0.run(py, |client| async move { Ok(client.list(prefix, b"", None)) })?;
        Ok(Listing(self.0.executor.bind(Mutex::new(listing))))
    }

    /// Creates a watch that begins after the revision `after`: with the existing keys for 0, and now for `None`.
    fn watch(&self, py: Python<'_>, prefix: &[u8], after: Option<u64>) -> PyResult<Watch> {
        let watch = self.0.run(py, |client| async move { Ok(read_ahead(client.watch(prefix, after))) })?;
        Ok(Watch(self.0.executor.bind(Mutex::new(watch))))
    }

    fn queue_for_lock(&self, py: Python<'_>, name: &str, who: &str, lease: f64) -> PyResult<LockQueue> {
        let lease = duration(lease.ceil())?;
        let queue = self.0.run(py, |client| async move { client.queue_for_lock(name, who, lease) })?;
        Ok(LockQueue(self.0.executor.bind(Mutex::new(queue))))
    }
}

impl Client {
    fn begin<F: Future<Output = Result<Option<u64>, client::Error>> + Send + 'static>(
        &self,
        py: Python<'_>,
        call: impl FnOnce(client::Client, DuplexStream) -> F + Send,
    ) -> PyResult<Transfer> {
        let running =
            self.0.run(py, |client| async { Ok(Running::start(|pipe| call(client.clone(), pipe))) })?;
        Ok(Transfer(self.0.executor.bind(running)))
    }
}

async fn store(
    client: &client::Client,
    key: &[u8],
    value: impl Future<Output = Result<Ready, client::Error>>,
    revision: Option<u64>,
) -> Result<Option<u64>, client::Error> {
    Ok(match client.put_ready(key, value.await?, revision.map(Condition::Revision), &mut |_, _| {}).await? {
        Written::Done(meta) => Some(meta.modify_revision),
        Written::ConditionFalse(_) => None,
    })
}

async fn fetch(
    client: &client::Client,
    key: &[u8],
    mut sink: Sink<'_>,
) -> Result<Option<u64>, client::Error> {
    Ok(client.download(key, &mut sink, &mut |_, _| {}).await?.map(|meta| meta.size))
}

#[pyclass(frozen, module = "rusty_kv._native")]
pub struct Listing(ProcessLocal<Mutex<client::Listing>>);

#[pymethods]
impl Listing {
    /// Returns the next keys, and none at the end.
    fn next_page(&self, py: Python<'_>) -> PyResult<Vec<Vec<u8>>> {
        let page = self.0.run(py, |listing| async { listing.lock().await.next_page().await })?;
        Ok(page.into_iter().flatten().map(|item| item.key.into()).collect())
    }
}

fn new_revision(transacted: Transacted) -> Option<u64> {
    match transacted {
        Transacted::Done { revision } => Some(revision),
        Transacted::ConditionFalse { .. } => None,
    }
}

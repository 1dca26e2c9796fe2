//! The writer's thread: it forms batches from the queued jobs, and reopens the files after a failure.

use std::{io, thread};

use tokio::sync::mpsc;

use super::job::Job;
use super::recovery::Files;
use super::writer::Writer;
use crate::simulated_disk::{is_simulated, simulate_write_time};

/// A batch takes no further job once it has this many requests. Measured on SQLite: groups of 64 are five to thirty times faster than
/// single rows, and larger groups gain little. The limit leaves room for slow disks. A single job may exceed it.
pub(crate) const MAX_BATCH_REQUESTS: usize = 256;

/// A running writer. It ends when it receives [`Job::Stop`], or when all senders are dropped.
#[derive(Debug)]
pub(crate) enum WriterThread {
    Real(thread::JoinHandle<()>),
    Simulated(tokio::task::JoinHandle<()>),
}

impl WriterThread {
    pub(crate) fn start(writer: Writer, mut jobs: mpsc::Receiver<Job>) -> io::Result<Self> {
        let (mut files, mut batch) = (Files::Open(Box::new(writer)), Vec::new());
        if is_simulated() {
            return Ok(Self::Simulated(tokio::spawn(async move {
                while let Some(first) = jobs.recv().await {
                    files = run_batch(files, first, &mut jobs, &mut batch);
                    simulate_write_time().await;
                }
                finish(files);
            })));
        }
        let thread = thread::Builder::new().name("kv-writer".to_owned()).spawn(move || {
            while let Some(first) = jobs.blocking_recv() {
                files = run_batch(files, first, &mut jobs, &mut batch);
            }
            finish(files);
        });
        thread.map(Self::Real)
    }

    /// Waits for its end. A panic in it was logged by the panic hook.
    pub(crate) async fn join(self) {
        match self {
            Self::Real(thread) => drop(tokio::task::spawn_blocking(move || thread.join()).await),
            Self::Simulated(task) => drop(task.await),
        }
    }
}

/// Does `first` and the jobs that are queued behind it. `batch` is an empty buffer.
fn run_batch(files: Files, first: Job, jobs: &mut mpsc::Receiver<Job>, batch: &mut Vec<Job>) -> Files {
    let mut request_count = first.request_count();
    batch.push(first);
    while request_count < MAX_BATCH_REQUESTS
        && let Ok(job) = jobs.try_recv()
    {
        request_count += job.request_count();
        batch.push(job);
    }
    if batch.iter().any(|job| matches!(job, Job::Stop)) {
        // New jobs are rejected from here on. Jobs in the queue are still done.
        jobs.close();
    }
    // A checkpoint may have failed since the last batch, or the disk may work again.
    match files.recovered() {
        Files::Open(mut writer) => {
            writer.work(batch, request_count);
            Files::Open(writer).recovered()
        }
        closed => {
            batch.drain(..).for_each(Job::reject);
            closed
        }
    }
}

fn finish(files: Files) {
    if let Files::Open(writer) = files {
        writer.finish();
    }
}

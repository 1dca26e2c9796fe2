//! The writer's thread: it forms batches from the queued jobs, and reopens the files after a failure.

use tokio::sync::mpsc;

use super::job::Job;
use super::recovery::Files;
use super::writer::Writer;

/// A batch takes no further job once it has this many requests. Measured on SQLite: groups of 64 are five to thirty times faster than
/// single rows, and larger groups gain little. The limit leaves room for slow disks. A single job may exceed it.
pub(crate) const MAX_BATCH_REQUESTS: usize = 256;

/// Runs until it receives [`Job::Stop`], or until all senders are dropped.
pub(crate) fn run(writer: Writer, mut jobs: mpsc::Receiver<Job>) {
    let mut files = Files::Open(Box::new(writer));
    let mut batch = Vec::new();
    while let Some(first) = jobs.blocking_recv() {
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
        files = match files.recovered() {
            Files::Open(mut writer) => {
                writer.work(&mut batch, request_count);
                Files::Open(writer).recovered()
            }
            closed => {
                batch.drain(..).for_each(Job::reject);
                closed
            }
        };
    }
    if let Files::Open(writer) = files {
        writer.finish();
    }
}

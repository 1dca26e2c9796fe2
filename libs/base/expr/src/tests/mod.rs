//! Tests of the language as a whole.

mod generated;
mod limits;
mod misreads;
mod semantics;
mod times_and_encodings;

use std::process::Command;
use std::{env, thread};

use rlimit::Resource;

use crate::{Evaluated, Json, Template, Values};

/// Tells the test program that it is the child process.
const CHILD: &str = "EXPR_TEST_IS_CAPPED";
const MEMORY_CAP: u64 = 256 * 1024 * 1024;
/// Processor time, which does not depend on the load of the machine.
const CPU_CAP_SEC: u64 = 120;
/// Half of the stack of a tokio thread; the rest is left to the caller.
const STACK: usize = 1024 * 1024;

/// Runs `work` on a small stack, in a process of its own whose memory and processor time are capped.
fn capped(work: fn()) {
    if env::var_os(CHILD).is_some() {
        Resource::DATA.set(MEMORY_CAP, MEMORY_CAP).unwrap();
        Resource::CPU.set(CPU_CAP_SEC, CPU_CAP_SEC).unwrap();
        Resource::CORE.set(0, 0).unwrap();
        let worker = thread::Builder::new().stack_size(STACK).spawn(work);
        return worker.unwrap().join().unwrap();
    }
    let output = Command::new(env::current_exe().unwrap())
        .args(["--exact", thread::current().name().unwrap(), "--nocapture"])
        .env(CHILD, "1")
        .env("RUST_BACKTRACE", "0")
        .output()
        .unwrap();
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(stdout.contains("ok. 1 passed"), "{}\n{stdout}\n{stderr}", output.status);
}

/// Values with the name `data`.
fn data(json: &str) -> Values {
    Values::object([("data", Values::from_json(&json.parse().unwrap()))])
}

fn render(expression: &str, values: &Values) -> Evaluated<Json> {
    Template::stored(&format!("${{{expression}}}").into()).render(values)
}

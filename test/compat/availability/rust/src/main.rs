//! Runs the workload of workload.ts with the default settings of the crate etcd-client, which retries nothing.

use etcd_client::{Client, Error, PutOptions, WatchOptions};
use serde_json::{Value, json};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const REOPEN_DELAY: Duration = Duration::from_millis(500);

static SETTINGS: LazyLock<Value> = LazyLock::new(|| serde_json::from_str(&std::env::args().nth(1).unwrap()).unwrap());
static ORIGIN: LazyLock<(Duration, Instant)> = LazyLock::new(|| (SystemTime::UNIX_EPOCH.elapsed().unwrap(), Instant::now()));
static IS_STOPPED: AtomicBool = AtomicBool::new(false);

fn setting(name: &str) -> u64 {
    SETTINGS[name].as_u64().unwrap()
}

/// Returns the Unix time, but never jumps.
fn now_ms() -> f64 {
    (ORIGIN.0 + ORIGIN.1.elapsed()).as_secs_f64() * 1000.0
}

#[derive(Clone)]
struct Worker {
    client: Client,
    key: String,
}

impl Worker {
    fn report(&self, mut observation: Value) {
        observation["key"] = json!(self.key);
        observation["endMs"] = json!(now_ms());
        println!("{observation}");
    }

    async fn call(mut self, mut call: Value) {
        call["startMs"] = json!(now_ms());
        match timeout(Duration::from_millis(setting("timeoutMs")), self.send(&mut call)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => call["error"] = json!(error.to_string()),
            Err(error) => call["error"] = json!(error.to_string()),
        }
        self.report(call);
    }

    async fn send(&mut self, call: &mut Value) -> Result<(), Error> {
        if call["kind"] == "put" {
            self.client.put(self.key.as_str(), call["value"].as_str().unwrap(), None).await?;
        } else if call["kind"] == "get" {
            for kv in self.client.get(self.key.as_str(), None).await?.kvs() {
                call["seen"] = json!({ "value": kv.value_str()?, "version": kv.version() });
            }
        } else {
            let lease = self.client.lease_grant(setting("ttlSeconds") as i64, None).await?.id();
            tokio::spawn(self.clone().renew(lease));
            let options = PutOptions::new().with_lease(lease);
            self.client.put(format!("{}/lock", self.key), "", Some(options)).await?;
        }
        Ok(())
    }

    /// `lease_keep_alive` sends one renewal and awaits its response.
    async fn renew(mut self, lease: i64) {
        let period = Duration::from_secs(setting("ttlSeconds")) / 3;
        loop {
            let is_renewed = matches!(timeout(period, self.client.lease_keep_alive(lease)).await, Ok(Ok(_)));
            sleep(if is_renewed { period } else { REOPEN_DELAY }).await;
        }
    }

    async fn watch(mut self) {
        let mut revision = 0;
        loop {
            let _ = self.watch_after(&mut revision).await;
            sleep(REOPEN_DELAY).await;
        }
    }

    async fn watch_after(&mut self, revision: &mut i64) -> Result<(), Error> {
        let options = WatchOptions::new().with_start_revision(*revision + 1);
        let mut stream = self.client.watch(self.key.as_str(), Some(options)).await?;
        while let Some(response) = stream.message().await? {
            for event in response.events() {
                *revision = event.kv().unwrap().mod_revision();
                self.report(json!({ "kind": "event", "revision": *revision }));
            }
        }
        Ok(())
    }

    async fn run(self) {
        tokio::spawn(self.clone().watch());
        let mut calls = JoinSet::new();
        calls.spawn(self.clone().call(json!({ "kind": "lock" })));

        for count in (0..).take_while(|_| !IS_STOPPED.load(Ordering::Relaxed)) {
            let put = json!({ "kind": "put", "value": format!("{count}") });
            calls.spawn(self.clone().call(if count % 4 < 2 { put } else { json!({ "kind": "get" }) }));
            sleep(Duration::from_millis(setting("intervalMs"))).await;
        }

        calls.join_all().await;
        self.report(json!({ "kind": "done" }));
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let endpoints: Vec<String> = serde_json::from_value(SETTINGS["endpoints"].clone()).unwrap();
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(key) = lines.next_line().await.unwrap() {
        if key == "stop" {
            IS_STOPPED.store(true, Ordering::Relaxed);
            continue;
        }
        let client = Client::connect(&endpoints, None).await.unwrap();
        tokio::spawn(Worker { client, key }.run());
    }
}

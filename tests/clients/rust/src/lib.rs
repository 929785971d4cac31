//! Code shared by the Rust test drivers: arguments, JSON event output and the stop signal.

use std::collections::HashMap;
use std::io::Read;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

/// The named arguments of a job.
pub struct Arguments(HashMap<String, String>);

impl Arguments {
    /// Returns a required argument. Panics if it is missing.
    pub fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or_else(|| panic!("no argument {name}"), String::as_str)
    }

    /// Returns an optional argument.
    pub fn find(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Parses a required argument as a number.
    pub fn number(&self, name: &str) -> usize {
        self.get(name).parse().unwrap_or_else(|_| panic!("{name} is no number"))
    }

    /// Returns the arguments for each attempt of the `login` job: a user's settings, and the arguments to produce and
    /// read one record.
    pub fn logins(&self) -> impl Iterator<Item = Self> {
        self.get("topics").split(',').map(|topic| {
            let file = std::fs::read(format!("{}/{topic}", self.get("folder"))).expect("a file");
            let mut named: HashMap<String, String> = serde_json::from_slice(&file).expect("settings");
            let record = [("topic", topic), ("partitions", "1"), ("values", topic), ("count", "1")];
            named.extend(record.map(|(name, value)| (name.to_owned(), value.to_owned())));
            named.extend(self.0.clone());
            Self(named)
        })
    }

    /// Returns the arguments that are librdkafka settings, which are those with a dot in their name.
    pub fn settings(&self) -> impl Iterator<Item = (String, String)> {
        self.0.clone().into_iter().filter(|(name, _)| name.contains('.'))
    }
}

/// Parses the job name and its arguments from the command line.
pub fn arguments() -> (String, Arguments) {
    let mut given = std::env::args().skip(1);
    let job = given.next().expect("the first argument is the job");
    let named = given
        .map(|argument| argument.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())))
        .map(|argument| argument.expect("arguments are name=value"));
    (job, Arguments(named.collect()))
}

/// Prints an event and its fields as one line of JSON.
pub fn say(event: &str, mut fields: Value) {
    fields["event"] = event.into();
    println!("{fields}");
}

/// Reports a consumed record.
pub fn say_record(partition: i32, offset: i64, value: &[u8]) {
    let value = String::from_utf8_lossy(value);
    say("record", serde_json::json!({"partition": partition, "offset": offset, "value": value}));
}

/// Returns a flag that is set when standard input closes, which signals a consumer to leave its group.
pub fn input_ended() -> Arc<AtomicBool> {
    let ended = Arc::new(AtomicBool::new(false));
    let told = Arc::clone(&ended);
    std::thread::spawn(move || {
        let _ = std::io::stdin().read_to_end(&mut Vec::new());
        told.store(true, Ordering::SeqCst);
    });
    ended
}

/// The transactions of the `transact` job: the prefix of each one's values, and whether it commits or aborts.
pub const TRANSACTIONS: [(&str, &str); 3] = [("kept", "commit"), ("dropped", "abort"), ("last", "commit")];

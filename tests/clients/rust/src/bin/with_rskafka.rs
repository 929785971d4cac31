//! Test driver for the rskafka client, which does not support groups, racks or transactions.

use std::sync::Arc;
use std::time::Duration;

use chronik_clients::{Arguments, arguments, say, say_record};
use chrono::{DateTime, Utc};
use rskafka::BackoffConfig;
use rskafka::client::error::Error;
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::client::{Client, ClientBuilder, Credentials, OauthBearerCredentials, SaslConfig};
use rskafka::record::Record;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use serde_json::json;

const TIMEOUT_MS: i32 = 10_000;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let (job, named) = arguments();
    match job.as_str() {
        "produce" => produce(&named).await.expect("acknowledgements"),
        "read" => read(&named).await,
        "admin" => admin(&named).await,
        "login" => login(&named).await,
        other => panic!("no job {other}"),
    }
}

async fn client(named: &Arguments) -> Client {
    builder(named).build().await.expect("a connection")
}

fn builder(named: &Arguments) -> ClientBuilder {
    let addresses = named.get("bootstrap").split(',').map(str::to_owned).collect();
    let mut builder = ClientBuilder::new(addresses);
    if let Some(authority) = named.find("ssl.ca.pem") {
        builder = builder.tls_config(Arc::new(tls(named, authority)));
    }
    if let Some(mechanism) = named.find("sasl.mechanism") {
        builder = builder.sasl_config(sasl(named, mechanism));
    }
    builder
}

fn tls(named: &Arguments, authority: &str) -> ClientConfig {
    let certificate = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).expect("a certificate");
    let mut trusted = RootCertStore::empty();
    trusted.add(certificate(authority)).expect("an authority");
    let config = ClientConfig::builder().with_root_certificates(trusted);
    let Some(key) = named.find("ssl.key.pem") else { return config.with_no_client_auth() };
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("a key");
    config.with_client_auth_cert(vec![certificate(named.get("ssl.certificate.pem"))], key).expect("a pair")
}

fn sasl(named: &Arguments, mechanism: &str) -> SaslConfig {
    let password = || Credentials::new(named.get("sasl.username").into(), named.get("sasl.password").into());
    match mechanism {
        "PLAIN" => SaslConfig::Plain(password()),
        "SCRAM-SHA-256" => SaslConfig::ScramSha256(password()),
        "SCRAM-SHA-512" => SaslConfig::ScramSha512(password()),
        _ => {
            let token = named.get("token").to_owned();
            SaslConfig::Oauthbearer(OauthBearerCredentials {
                callback: Arc::new(move || Box::pin(std::future::ready(Ok(token.clone())))),
                authz_id: None,
                bearer_kvs: Vec::new(),
            })
        }
    }
}

async fn partition(client: &Client, named: &Arguments, number: i32) -> PartitionClient {
    client.partition_client(named.get("topic"), number, UnknownTopicHandling::Retry).await.expect("a leader")
}

async fn produce(named: &Arguments) -> Result<(), Error> {
    let client = client(named).await;
    let partitions = named.number("partitions");
    for (number, value) in named.get("values").split(',').enumerate() {
        let number = i32::try_from(number % partitions).expect("a small number");
        let record = Record {
            key: None,
            value: Some(value.into()),
            headers: Default::default(),
            timestamp: DateTime::<Utc>::UNIX_EPOCH,
        };
        let partition = partition(&client, named, number).await;
        let offsets = partition.produce(vec![record], Compression::default()).await?;
        say("produced", json!({"partition": number, "offset": offsets[0]}));
    }
    Ok(())
}

async fn read(named: &Arguments) {
    let client = client(named).await;
    let partition = partition(&client, named, 0).await;
    let mut next = 0;
    while next < i64::try_from(named.number("count")).expect("a small number") {
        let (records, _) = partition.fetch_records(next, 1..1_000_000, 500).await.expect("an answer");
        for read in records {
            say_record(0, read.offset, &read.record.value.unwrap_or_default());
            next = read.offset + 1;
        }
    }
}

async fn login(named: &Arguments) {
    for user in named.logins() {
        if let Err(error) = try_login(&user).await {
            say("refused", json!({"error": format!("{error:?}")}));
        }
    }
}

async fn try_login(user: &Arguments) -> Result<(), Error> {
    // By default, the client retries a failed authentication indefinitely.
    let once = BackoffConfig { deadline: Some(Duration::ZERO), ..BackoffConfig::default() };
    builder(user).backoff_config(once).build().await?;
    produce(user).await?;
    read(user).await;
    Ok(())
}

async fn admin(named: &Arguments) {
    let client = client(named).await;
    let controller = client.controller_client().expect("a controller");
    let topic = named.get("topic");
    controller.create_topic(topic, 2, 3, TIMEOUT_MS).await.expect("a topic");
    say("created", json!({}));
    say_listed(&client, topic).await;
    controller.delete_topic(topic, TIMEOUT_MS).await.expect("no topic");
    say("deleted", json!({}));
    say_listed(&client, topic).await;
}

async fn say_listed(client: &Client, topic: &str) {
    let topics = client.list_topics().await.expect("the topics");
    say("listed", json!({"found": topics.iter().any(|known| known.name == topic)}));
}

//! A shop takes orders, three billers invoice them, and a mailer confirms them.
//!
//! A pretended tax service fails now and then. The orders that it fails become dead letters, and succeed when the user
//! redrives them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use anyhow::{Context, Result};
use conclave_auth::Role;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::actor::Actor;
use crate::{Demo, Programs, pause_ms, pick};

/// The room that a newcomer sees first.
pub const ROOM: &str = "checkout";
const FIRST_ORDER: u64 = 7_001;
const MAX_ATTEMPTS: u64 = 3;
/// Number of orders that come without a pause, so that the room starts with a backlog.
const RUSH: usize = 24;
/// The tax service fails these orders out of every [`CYCLE`].
const OUTAGE: Range<usize> = 3..10;
const CYCLE: usize = 400;
const ORDER_TTL: &str = "3600s";
const CUSTOMERS: [&str; 7] =
    ["Lindqvist AB", "Okafor & Sons", "Café Marais", "Tanaka Tools", "Rio Verde Ltda", "Hofer GmbH", "Aalto Oy"];

/// Numbers of the orders that the tax service fails.
type Failing = Arc<Mutex<BTreeSet<u64>>>;

pub async fn prepare(demo: &Demo<'_>) -> Result<Programs> {
    let shop = demo.actor("shop", Role::Tool)?;
    let settings =
        json!({"maxAttempts": MAX_ATTEMPTS, "backoff": "0.2s", "maxItems": 10_000, "overflow": "OVERFLOW_DROP_OLDEST"});
    for queue in ["invoices", "emails", "refunds"] {
        shop.create(&path(&format!("/queues/{queue}")), json!({"settings": settings})).await?;
    }
    let failing = Failing::default();
    let mut programs = Programs::new();
    for number in 1..=3 {
        let biller = demo.actor(&format!("biller-{number}"), Role::Tool)?;
        let failing = failing.clone();
        programs.extend([biller.repeat(attend), biller.repeat(move |biller, _| bill(biller, failing.clone()))]);
    }
    let mailer = demo.actor("mailer", Role::Tool)?;
    programs.extend([
        mailer.repeat(attend),
        mailer.repeat(|mailer, _| settle(mailer, "emails")),
        shop.repeat(|shop, _| settle(shop, "refunds")),
        shop.repeat(move |shop, turn| take_order(shop, turn, failing.clone())),
    ]);
    Ok(programs)
}

/// Returns the HTTP path of something in the room.
pub fn path(rest: &str) -> String {
    format!("/v1/rooms/{ROOM}{rest}")
}

/// Keeps a participant present in the room, until a renewal fails.
pub async fn attend(actor: Actor, _turn: usize) -> Result<()> {
    let mut request = json!({"replace": true});
    loop {
        request = json!({"uid": actor.post(&path("/participants"), request).await?["participant"]["uid"]});
        pause_ms(10_000).await;
    }
}

async fn take_order(shop: Actor, turn: usize, failing: Failing) -> Result<()> {
    let number = FIRST_ORDER + u64::try_from(turn)?;
    if OUTAGE.contains(&(turn % CYCLE)) {
        failing.lock().insert(number);
    }
    let order = json!({
        "order": number,
        "customer": pick(&CUSTOMERS, turn),
        "total": format!("{}.50", 20 + number * 37 % 400),
        "currency": if turn % CYCLE == 1 { "XEU" } else { "EUR" },
    });
    let mut writes = vec![set_status(number, "paid"), send("invoices", &order)];
    if turn % 25 == 20 {
        writes.push(send("refunds", &json!({"order": number - 20})));
    }
    shop.post(&path(":commit"), json!({"writes": writes})).await?;
    if turn >= RUSH {
        pause_ms(pick(&[900, 1_600, 1_100, 600, 300, 700], turn / 8)).await;
    }
    Ok(())
}

/// Invoices one order. The acknowledgement and its effects are one commit, so that no order counts twice.
async fn bill(biller: Actor, failing: Failing) -> Result<()> {
    let Some(delivery) = receive(&biller, "invoices").await? else { return Ok(()) };
    let id = &delivery["id"];
    let order = &delivery["json"];
    let Some(number) = order["order"].as_u64() else {
        return nack(&biller, json!({"deliveries": [id], "reject": true, "reason": "no order number"})).await;
    };
    if order["currency"] != "EUR" {
        return nack(&biller, json!({"deliveries": [id], "reject": true, "reason": "unknown currency"})).await;
    }
    let is_last = id["attempt"].as_u64().context("a delivery has no attempt")? >= MAX_ATTEMPTS;
    let fails = if is_last { failing.lock().remove(&number) } else { failing.lock().contains(&number) };
    if fails {
        return nack(&biller, json!({"deliveries": [id], "reason": "tax service: 503"})).await;
    }
    // After the rush the billers only just keep up, so that the queue has items to look at.
    pause_ms(if number < FIRST_ORDER + u64::try_from(RUSH)? { 300 } else { 1_950 + number % 7 * 150 }).await;
    let writes = [
        json!({"ackDeliveries": {"parent": format!("rooms/{ROOM}/queues/invoices"), "deliveries": [id]}}),
        set_status(number, "invoiced"),
        json!({"addToEntry": {"name": format!("rooms/{ROOM}/state/totals/invoices"), "delta": 1}}),
        send("emails", &json!({"to": order["customer"], "subject": format!("Your invoice for order {number}")})),
    ];
    biller.post(&path(":commit"), json!({"writes": writes})).await.map(drop)
}

async fn nack(biller: &Actor, request: Value) -> Result<()> {
    biller.post(&path("/queues/invoices:nack"), request).await.map(drop)
}

/// Takes one item of a queue, pretends to work, and acknowledges it.
async fn settle(worker: Actor, queue: &'static str) -> Result<()> {
    let Some(delivery) = receive(&worker, queue).await? else { return Ok(()) };
    pause_ms(500).await;
    worker.post(&path(&format!("/queues/{queue}:ack")), json!({"deliveries": [delivery["id"]]})).await.map(drop)
}

async fn receive(worker: &Actor, queue: &str) -> Result<Option<Value>> {
    let request = json!({"maxItems": 1, "wait": "10s", "consumer": worker.name});
    let answer = worker.post(&path(&format!("/queues/{queue}:receive?values=json")), request).await?;
    let delivery = answer["deliveries"].get(0).cloned();
    if delivery.is_none() {
        // A queue that the user has closed may answer at once.
        pause_ms(200).await;
    }
    Ok(delivery)
}

fn set_status(order: u64, status: &str) -> Value {
    json!({"putEntry": {"name": format!("rooms/{ROOM}/state/orders/{order}/status"), "json": status, "ttl": ORDER_TTL}})
}

fn send(queue: &str, body: &Value) -> Value {
    json!({"sendItems": {"parent": format!("rooms/{ROOM}/queues/{queue}"), "items": [{"json": body}]}})
}

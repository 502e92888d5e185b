//! The shop's staff, who keep documents, files, settings and a schedule in its room, and talk about them.

use anyhow::Result;
use conclave_auth::Role;
use serde_json::json;

use crate::actor::Actor;
use crate::shop::{ROOM, attend, path};
use crate::{Demo, Programs, pause_ms, pick};

const RUNBOOK: &str = "# Runbook

Scripts play everybody else in this room, so try what you like.

1. Open the queue `invoices`, and its dead letters.
2. Redrive those with the cause \"tax service: 503\". The billers finish them.
3. One order has an unknown currency. Change it to EUR, and send it again.
4. Open this document in a second window, and type in both.
";
const FILES: [(&str, &str, &str); 2] = [
    ("rates/vat.csv", "text/csv", "country,rate\nDE,19\nFI,25.5\nFR,20\nSE,25\n"),
    ("templates/invoice.txt", "text/plain", "Dear {customer},\n\nyour order {order} comes to {total}.\n"),
];
const NOTES: [&str; 4] = [
    "The tax service answered 503 for a few orders.\n",
    "Each was tried three times, and waits as a dead letter.\n",
    "No order was invoiced twice.\n",
    "Next: redrive them, and watch the timeout.\n\n",
];
const SQL: [&str; 2] = [
    "CREATE TABLE products (name TEXT PRIMARY KEY, price_cents INTEGER, stock INTEGER)",
    "INSERT INTO products VALUES ('Desk lamp', 4950, 31), ('Notebook', 650, 412), ('Oak shelf', 18450, 7)",
];

pub async fn prepare(demo: &Demo<'_>) -> Result<Programs> {
    let ada = demo.actor("Ada", Role::User)?;
    let bela = demo.actor("Bela", Role::User)?;
    let triage = demo.actor("triage", Role::Agent)?;
    if ada.get(&path("/documents/runbook")).await?.is_none() {
        furnish(&ada).await?;
    }
    let mut programs = vec![ada.repeat(tune), bela.repeat(take_notes), triage.repeat(report)];
    programs.extend([&ada, &bela, &triage].map(|actor| actor.repeat(attend)));
    programs.push(Box::pin(async move {
        // Databases need the program `conclave-tables`, which not every installation has.
        if let Err(error) = create_database(&ada).await {
            tracing::info!(%error, "the demo has no database");
        }
    }));
    Ok(programs)
}

async fn furnish(ada: &Actor) -> Result<()> {
    for (file, content_type, text) in FILES {
        ada.post(&path(&format!("/files/{file}:put")), json!({"text": text, "contentType": content_type})).await?;
    }
    let settings = json!({"queue": "emails", "cron": "*/5 * * * *", "json": {"subject": "Sales report"}});
    let schedule = json!({"name": format!("rooms/{ROOM}/schedules/sales-report"), "settings": settings});
    ada.create("/v1/ScheduleService/CreateSchedule", schedule).await?;
    append(ada, "runbook", RUNBOOK).await
}

async fn create_database(ada: &Actor) -> Result<()> {
    let name = format!("rooms/{ROOM}/databases/catalogue");
    if ada.create("/v1/DatabaseService/CreateDatabase", json!({"name": name})).await? {
        let statements = SQL.map(|sql| json!({"sql": sql}));
        ada.post("/v1/DatabaseService/ExecuteSql", json!({"name": name, "statements": statements})).await?;
    }
    Ok(())
}

async fn tune(ada: Actor, turn: usize) -> Result<()> {
    let seconds = pick(&[2, 5, 3], turn);
    let entry = json!({"name": format!("rooms/{ROOM}/state/config/tax-timeout"), "json": seconds});
    ada.post("/v1/StateService/PutEntry", entry).await?;
    say(&ada, &format!("I have set the tax timeout to {seconds} seconds.")).await?;
    pause_ms(47_000).await;
    Ok(())
}

async fn take_notes(bela: Actor, turn: usize) -> Result<()> {
    for word in pick(&NOTES, turn).split_inclusive(' ') {
        append(&bela, "incidents/tax-service", word).await?;
        pause_ms(600).await;
    }
    pause_ms(pick(&[5_000, 12_000, 8_000, 45_000], turn)).await;
    Ok(())
}

async fn report(triage: Actor, turn: usize) -> Result<()> {
    pause_ms(pick(&[4_000, 19_000, 11_000], turn)).await;
    let Some(total) = triage.get(&path("/state/totals/invoices?values=json")).await? else { return Ok(()) };
    say(&triage, &format!("{} orders are invoiced so far.", total["entry"]["json"])).await
}

async fn append(actor: &Actor, document: &str, text: &str) -> Result<()> {
    let edit = json!({"root": "text", "edits": [{"insert": text}]});
    actor.post(&path(&format!("/documents/{document}:edit")), edit).await.map(drop)
}

async fn say(actor: &Actor, text: &str) -> Result<()> {
    actor.post(&path("/messages"), json!({"message": {"text": text}})).await.map(drop)
}

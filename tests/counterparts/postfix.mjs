// Puts Postfix in front of a gateway and behind it, with the recipe of docs/mail.md.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { until } from "../console/rig/support.mjs";
import { certificate, folder, recipe, run, start, startDev } from "./stage.mjs";

const HELP = "help@mail.example.com";
const FRIEND = "friend@far.test";
const PASSWORD = "dummy/password";
const ACCOUNT = `conclave:${encodeURIComponent(PASSWORD)}`;
/** Has lines that SMTP escapes, and letters beyond ASCII. */
const TEXT = "schön\n.\n..two";

await certificate("postfix");
await certificate("gateway");
writeFileSync(`${folder}/recipe.sh`, recipe("mail", "Postfix", "sh", { GATEWAY: "127.0.0.1", PASSWORD }));
const script = fileURLToPath(new URL("postfix.sh", import.meta.url));
const postfix = start([script], { CONCLAVE_POSTFIX: process.env.CONCLAVE_POSTFIX });
await postfix.says(/daemon started/);
const besidePostfix = (line) => run(["nsenter", "--mount", `--target=${postfix.process.pid}`, "sh", "-ec", line]);

/** Starts a cluster with the public mailbox `HELP`. */
async function startWithRelay(relay, flags = [], authority = "postfix-ca.crt") {
    const settings = { CONCLAVE_GATEWAY_MAIL_RELAY: relay, SSL_CERT_FILE: authority };
    const dev = await startDev(["--mail-domains=mail.example.com", ...flags], settings);
    await until(() => dev.conclave("mailboxes", "create", "lab", HELP, "--queue=inbox", "--public"));
    const send = (to, subject) =>
        dev.conclave("mailboxes", "send", "lab", HELP, `--to=${to}`, `--subject=${subject}`, `--text=${TEXT}`);
    return { ...dev, send };
}

const listen = ["--smtp-listen=127.0.0.1:2525", "--smtp-tls-cert=gateway.crt", "--smtp-tls-key=gateway.key"];
const dev = await startWithRelay(`smtps://${ACCOUNT}@localhost`, listen);

/** Hands a mail to Postfix as a stranger's server does. */
function post(subject, recipients, { from = FRIEND, text = TEXT } = {}) {
    const head = `From: ${from}\nSubject: ${subject}\nContent-Type: text/plain; charset=utf-8\n`;
    const input = `${head}Content-Transfer-Encoding: 8bit\n\n${text}\n`.replaceAll("\n", "\r\n");
    const envelope = ["--mail-from", from, ...recipients.flatMap((to) => ["--mail-rcpt", to])];
    return run(["curl", "--silent", "--show-error", ...envelope, "-T", "-", "smtp://127.0.0.1/far.test"], { input });
}

/** Waits for the next items of a queue. */
async function receive(count, queue = "inbox") {
    const items = [];
    const headers = { authorization: `Bearer ${dev.token}` };
    await until(async () => {
        const url = `${dev.address}/v1/rooms/lab/queues/${queue}:receive?values=json`;
        const body = JSON.stringify({ maxItems: 100, lease: "3600s" });
        const { deliveries } = await (await fetch(url, { method: "POST", headers, body })).json();
        return items.push(...deliveries.map(({ json }) => json)) >= count;
    });
    assert.equal(items.length, count);
    return items;
}

/** Waits for the mail with a subject that Postfix has delivered to far.test. */
const delivered = (subject) =>
    until(() => besidePostfix(`grep -rl '^Subject: ${subject}$' /var/mail/friend/new | xargs -r cat | grep ''`));

test("a stranger's mail reaches each of its mailboxes whole, over STARTTLS", async () => {
    await dev.conclave("mailboxes", "create", "lab", "sales@mail.example.com", "--queue=sales", "--public");
    await besidePostfix("postconf smtp_tls_loglevel=1; postfix reload");
    await post("Grüße", ["Help+42@mail.example.com", "sales@mail.example.com"], { from: "jürgen@far.test" });
    const [[help], [sales]] = [await receive(1), await receive(1, "sales")];
    for (const { subject, text, return_path, automatic } of [help, sales]) {
        assert.deepEqual(
            [subject, text.trim().split(/\r?\n/), return_path, automatic],
            ["Grüße", TEXT.split("\n"), "jürgen@far.test", false],
        );
    }
    assert.equal(help.recipient.toLowerCase(), "help+42@mail.example.com");
    await postfix.says(/TLS connection established to 127.0.0.1\S*:2525/);
});

test("a burst of mails and a large one arrive once each", async () => {
    const subjects = Array.from({ length: 30 }, (_, number) => `burst ${number}`);
    await Promise.all(subjects.map((subject) => post(subject, [HELP])));
    assert.deepEqual((await receive(30)).map(({ subject }) => subject).sort(), subjects.sort());
    await post("large", [HELP], { text: `${"x".repeat(1 << 9)}\n`.repeat(24 << 10) });
    assert.ok((await receive(1))[0].size > 12 << 20);
});

test("Postfix refuses unknown and private mailboxes at once, and relays nothing for strangers", async () => {
    await dev.conclave("mailboxes", "create", "lab", "private@mail.example.com", "--queue=private");
    for (const name of ["unknown", "private"]) await assert.rejects(post("no", [`${name}@mail.example.com`]), /550/);
    await assert.rejects(post("no", ["victim@elsewhere.test"]), /RCPT failed/);
    await postfix.says(/victim@elsewhere.test>: Relay access denied/);
});

test("mail for a paused mailbox waits in Postfix", async () => {
    await dev.conclave("mailboxes", "pause", "lab", HELP);
    await post("patient", [HELP]);
    await postfix.says(/status=deferred.*the mailbox is paused/);
    await dev.conclave("mailboxes", "resume", "lab", HELP);
    await besidePostfix("postqueue -f");
    assert.equal((await receive(1))[0].subject, "patient");
});

test("a mail leaves by smtps:// with a password, also to an address beyond ASCII", async () => {
    await dev.send(FRIEND, "implicit");
    const mail = await delivered("implicit");
    assert.match(mail, /^Return-Path: <help@mail.example.com>\n[^]*from mail.example.com [^]*with ESMTPSA/);
    await dev.send("jürgen@far.test", "international");
    assert.match(await delivered("international"), /with UTF8SMTPSA/);
});

test("the bounce of a mail that the relay has accepted arrives as an automatic mail", async () => {
    await dev.send("unknown@far.test", "lost");
    const [{ automatic, return_path, text }] = await receive(1);
    assert.ok(automatic && !return_path);
    assert.match(text, /unknown@far.test/);
});

test("a mail leaves over STARTTLS", async () => {
    await (await startWithRelay(`smtp://${ACCOUNT}@localhost?tls=required`)).send(FRIEND, "explicit");
    assert.match(await delivered("explicit"), /with ESMTPSA/);
});

test("a wrong password or an unknown authority defers the mail, and the gateway logs the cause", async () => {
    for (const [account, authority, cause] of [
        ["conclave:wrong", "postfix-ca.crt", /check gateway.mail_relay.*authentication failed/],
        [ACCOUNT, "gateway-ca.crt", /check gateway.mail_relay.*certificate/],
    ]) {
        const { send, node } = await startWithRelay(`smtps://${account}@localhost`, [], authority);
        await assert.rejects(send(FRIEND, "never"), /the relay is not available/);
        await node.says(cause);
    }
});

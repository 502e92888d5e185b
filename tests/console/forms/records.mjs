// One record of each kind that the console can change, with all its fields set through the API.

import { api, cluster as shared, until } from "../rig.mjs";

const parent = "rooms/lab";
const annotations = { owner: "Ada" };
const bytes = (text) => Buffer.from(text);
const seconds = (count) => ({ seconds: BigInt(count) });
const mask = (...paths) => ({ updateMask: { paths } });

/** Each kind has `read`, and `change(n)`, which makes the record differ. Most create it with `create`. */
function kindsOf({ raw, client }, projectName, cluster) {
    const team = client.teams.get("crew");
    const get = (method, request, field) => async () => (await raw[method](request))[field];
    const named = (path) => ({ name: `${parent}/${path}` });
    const noted = (n) => ({ annotations: { ...annotations, turn: String(n) } });
    const quotaOf = (parent, subject, more) => {
        const read = async () => (await raw.listQuotas({ parent })).quotas.find((one) => one.subject === subject);
        const limits = { requestsPerSecond: 90_000n, connections: 9000n, storedBytes: 7n << 30n, containers: 5n };
        const quota = { subject, ...limits, modelTokensPerDay: 1000n, modelTokensPerMonth: 9000n, ...more };
        return { read, change: (n) => raw.putQuota({ parent, quota: { ...quota, containers: BigInt(5 + n) } }) };
    };
    const provider = {
        issuer: "https://login.example.test",
        audience: "probe",
        participantClaim: "email",
        participantPrefix: "staff-",
        audienceClaim: "azp",
        emailVerifiedClaim: "verified",
        jwksUri: "https://login.example.test/keys",
        rules: [{ conditions: [{ claim: "groups", value: "staff" }], room: "lab", role: "user", scopes: ["state"] }],
    };
    const corsRules = [
        { origins: ["https://app.example.test"], methods: ["GET"], allowedHeaders: ["x-a"], maxAgeSeconds: 60 },
    ];
    const files = { folder: "probe", index: "start.html", notFound: "missing.html", corsRules };
    const rules = [
        { path: "/", target: { case: "files", value: files } },
        { path: "/in", exact: true, public: true, target: { case: "queue", value: "probe" } },
        { path: "/app", stripPrefix: true, target: { case: "port", value: 8080 } },
    ];
    const spec = (n) => ({
        metadata: { name: "tax", description: "probe", annotations: { turn: String(n) } },
        external: { url: cluster.address },
        ports: [{ num: 8080 }],
    });
    const route = named("routes/lab.localhost");
    const mailbox = named("mailboxes/lab@example.test");
    const [webhook, incoming] = [named("webhooks/audit"), named("incomingWebhooks/pushes")];
    const [schedule, service, queue] = [named("schedules/nightly"), named("services/tax"), named("queues/jobs")];
    const [table, database, memory] = [named("tables/rows"), named("databases/shop"), named("memories/facts")];
    const sql = (sql) => raw.executeSql({ ...database, statements: [{ sql }] });
    const put = (path) => (n) => raw.putFile({ ...named(`files/${path}`), data: bytes(`turn ${n}`) });
    return {
        room: {
            read: async () => {
                const { metadata, annotations, messageRetention } = await get("getRoom", { name: parent }, "room")();
                return { metadata, annotations, messageRetention };
            },
            change: (n) => {
                const messageRetention = { maxMessages: 5000n, maxBytes: 3n << 20n, maxAge: seconds(4000) };
                return raw.updateRoom({ name: parent, metadata: { a: "b" }, ...noted(n), messageRetention });
            },
        },
        project: {
            read: get("getProject", { name: projectName }, "project"),
            change: (n) => {
                const settings = { trashPeriod: seconds(90_000 + n), trashMaxBytes: 123_456_789n };
                return raw.updateProject({ name: projectName, settings });
            },
        },
        roomQuota: quotaOf(projectName, parent),
        projectQuota: quotaOf(projectName, "project", { rooms: 500n }),
        provider: {
            read: get("listIdentityProviders", { parent: projectName }, "identityProviders"),
            change: (n) =>
                raw.putIdentityProvider({
                    name: `${projectName}/identityProviders/staff`,
                    identityProvider: { ...provider, emailVerifiedClaim: `verified${n}` },
                }),
        },
        pool: {
            read: get("getPoolSettings", { name: "pools/jobs" }, "settings"),
            change: (n) => {
                const backoffs = { backoff: { nanos: 250e6 }, maxBackoff: seconds(9) };
                const settings = { concurrency: 8, perGroup: 2, perSecond: 50 + n, maxAttempts: 4, ...backoffs };
                return raw.configurePool({ name: "pools/jobs", settings });
            },
        },
        stateLimits: {
            read: get("describeState", { parent }, "limits"),
            change: (n) => raw.updateStateLimits({ parent, limits: { maxChanges: BigInt(5000 + n) } }),
        },
        fileLimits: {
            read: get("describeFiles", { parent }, "limits"),
            change: (n) => raw.updateFileLimits({ parent, limits: { downloadGrace: seconds(100 + n) } }),
        },
        secret: {
            read: get("getSecret", named("secrets/key"), "value"),
            change: (n) => raw.putSecret({ ...named("secrets/key"), value: bytes(`turn ${n}`) }),
        },
        entry: {
            read: async () => {
                const { value, headers, expireTime } = await get("getEntry", named("state/total"), "entry")();
                return { value, headers, expireTime };
            },
            change: (n) =>
                raw.putEntry({
                    ...named("state/total"),
                    value: bytes(`probe ${n}`),
                    headers: { a: "b" },
                    ttl: seconds(9000),
                }),
        },
        queue: {
            create: async () => {
                const times = {
                    lease: seconds(7),
                    backoff: seconds(1),
                    maxBackoff: seconds(8),
                    retention: seconds(9000),
                };
                const settings = {
                    ...times,
                    maxAttempts: 3,
                    maxBytes: 1n << 30n,
                    overflow: 2,
                    deadLetterQueue: "lost",
                };
                await raw.createQueue({ ...queue, settings });
                await raw.sendItems({ parent: queue.name, items: [{ body: bytes("one") }] });
            },
            read: async () => (await get("getQueue", queue, "queue")()).settings,
            change: (n) => raw.updateQueue({ ...queue, settings: { maxInFlight: 100 + n } }),
        },
        schedule: {
            create: () => {
                const item = { body: bytes("go"), contentType: "text/plain", headers: { a: "b" } };
                const rest = { once: true, missedRuns: 3, grace: seconds(90), skipIfWaiting: true, annotations };
                const timing = { case: "cron", value: "0 3 29 2 *" };
                const settings = { queue: "probe", timing, timeZone: "Europe/Berlin", ...item, ...rest };
                return raw.createSchedule({ ...schedule, settings });
            },
            read: async () => (await get("getSchedule", schedule, "schedule")()).settings,
            change: (n) => raw.updateSchedule({ ...schedule, settings: noted(n), ...mask("annotations") }),
        },
        service: {
            create: () => {
                const source = { text: JSON.stringify(spec(0)) };
                return raw.createService({ parent, source, paused: true, gatewayUrl: "https://rooms.example.test" });
            },
            read: async () => {
                const { spec, paused, gatewayUrl } = await get("getService", service, "service")();
                return { spec: JSON.parse(spec), paused, gatewayUrl };
            },
            change: (n) => raw.updateService({ ...service, source: { text: JSON.stringify(spec(n)) } }),
        },
        route: {
            create: () => raw.createRoute({ parent, domain: "lab.localhost", rules }),
            read: get("getRoute", route, "route"),
            change: (n) => raw.updateRoute({ ...route, rules, ...noted(n) }),
        },
        mailbox: {
            create: () =>
                raw.createMailbox({
                    parent,
                    address: "lab@example.test",
                    queue: "probe",
                    public: true,
                    saveAttachments: true,
                }),
            read: get("getMailbox", mailbox, "mailbox"),
            change: (n) => raw.updateMailbox({ ...mailbox, ...noted(n) }),
        },
        webhook: {
            create: () => {
                const settings = { url: `${cluster.address}/probe`, events: ["room.deleted"], paused: true };
                return raw.createWebhook({ ...webhook, settings });
            },
            read: get("getWebhook", webhook, "webhook"),
            change: (n) => raw.updateWebhook({ ...webhook, settings: noted(n), ...mask("annotations") }),
        },
        incoming: {
            create: async () => {
                const settings = { queue: "probe", sender: api.IncomingWebhookSettings_Sender.BEARER };
                const { incomingWebhook, secret } = await raw.createIncomingWebhook({ ...incoming, settings });
                const request = { method: "POST", headers: { authorization: `Bearer ${secret}` }, body: "push" };
                await until(async () => (await fetch(cluster.address + incomingWebhook.path, request)).ok);
            },
            read: get("getIncomingWebhook", incoming, "incomingWebhook"),
            change: (n) => raw.updateIncomingWebhook({ ...incoming, settings: noted(n), ...mask("annotations") }),
        },
        file: { read: get("getFile", named("files/rates.csv"), "file"), change: put("rates.csv") },
        folder: { read: get("getFile", named("files/probe/start.html"), "file"), change: put("probe/start.html") },
        stream: {
            read: get("readStream", named("streams/out"), "stream"),
            change: (n) => raw.appendToStream({ ...named("streams/out"), data: bytes(`${n}\n`) }),
        },
        document: {
            read: get("describeDocument", named("documents/notes"), "json"),
            change: (n) => raw.editText({ ...named("documents/notes"), root: "text", edits: [{ insert: `${n} ` }] }),
        },
        table: {
            create: () => raw.queryTables({ parent, sql: "CREATE TABLE rows (n BIGINT)" }),
            read: async () => (await get("getTable", table, "table")()).rowCount,
            change: (n) => raw.queryTables({ parent, sql: `INSERT INTO rows VALUES (${n})` }),
        },
        database: {
            create: () => raw.createDatabase(database).then(() => sql("CREATE TABLE turns (n INTEGER)")),
            read: async () => (await get("getDatabase", database, "database")()).etag,
            change: (n) => sql(`INSERT INTO turns VALUES (${n})`),
        },
        memory: {
            create: () => raw.createMemory(memory),
            read: async () => (await get("getMemory", memory, "memory")()).etag,
            change: (n) => {
                const recordsJson = JSON.stringify([{ entity_id: "paris", name: "Paris", context: `turn ${n}` }]);
                return raw.upsertMemoryRecords({ ...memory, recordsJson });
            },
        },
        agent: {
            read: async () => ({ ...(await team.agent("lead")), unread: undefined }),
            change: (n) => team.editAgent("lead", { role: "probe", launch_prompt: `turn ${n}` }),
        },
        task: {
            create: () => team.addTask({ title: "probe", detail: "all of it", priority: 3 }),
            read: async () => {
                const { title, detail, priority, state } = await team.task("t1");
                return { title, detail, priority, state };
            },
            change: (n) => team.editTask("t1", { detail: `turn ${n}` }),
        },
        hold: { read: async () => (await team.hold()).limit, change: (n) => team.setHoldLimit(1000 + 10 * n) },
        note: { read: () => team.note("lead", "style"), change: (n) => team.setNote("lead", "style", `probe ${n}`) },
        pad: {
            read: async () => (await team.padEntry("plan")).value,
            change: (n) => team.setPadEntry("plan", `probe ${n}`),
        },
    };
}

/** Creates the records. `readAll` returns their values by path, and `changeAll` changes each from outside. */
export async function createRecords(owner, projectName, cluster = shared) {
    await owner.raw.createRoom({ name: parent });
    const team = await owner.client.teams.create("crew");
    await team.addAgent("lead", "probe");
    const kinds = Object.entries(kindsOf(owner, projectName, cluster));
    const forEach = (work) =>
        Promise.all(
            kinds.map(async ([name, kind]) => {
                try {
                    return [name, await work(kind)];
                } catch (cause) {
                    throw new Error(`${name}: ${cause.message}`, { cause });
                }
            }),
        );
    let turn = 0;
    const changeAll = (n = ++turn) => forEach((kind) => kind.change(n));
    await forEach((kind) => kind.create?.());
    await changeAll();
    const readAll = async () => Object.fromEntries(leavesOf(Object.fromEntries(await forEach((kind) => kind.read()))));
    return { readAll, changeAll };
}

function leavesOf(value, path = "") {
    if (typeof value !== "object" || value === null || value instanceof Uint8Array) return [[path, String(value)]];
    return Object.entries(value).flatMap(([key, part]) => leavesOf(part, `${path}/${key}`));
}

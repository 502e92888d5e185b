// The credential of this tab, and its client. Credentials stay in session storage; a new tab asks the open tabs.

import { type Client, ConclaveError, type Raw, connect } from "conclave-client";
import { type Caller, CredentialKind } from "conclave-client/api";

import type { Renewal } from "../screens/access/oidc";
import { address, prefix, root } from "./prefix";
import { withRepeats } from "./repeats";
import { Store, readStored } from "./store";

/** Time for which signing out waits for a provider. */
const REVOCATION_MS = 3_000;

export interface Credential {
    token: string;
    /** Set for a provider's token. */
    renewal?: Renewal;
}

/** A credential belongs to one project, so a tab keeps one for each project, the latest first. */
export type Account = Credential & { project: string };

type Notice =
    | { kind: "ask" | "signOut" }
    | { kind: "offer"; accounts: Account[]; era: string }
    | { kind: "renewed"; oldToken: string; account: Account };

const STORAGE_KEY = `conclave.accounts${prefix}`;
/** Covers an election, and still shows an outage soon. */
const RETRY_MS = 5000;
/** Time in which no other tab tries to renew the same token. */
const RENEWAL_LOCK_MS = 3000;
const VIEW_KEY = `conclave.viewAs${prefix}`;
/**
 * Each sign-out stores a new value for all tabs, and each tab stores the value
 * under which it got its credentials. A tab that has missed the notice, as on another site, thus learns of it later.
 */
const ERA_KEY = `conclave.era${prefix}`;
const era = () => localStorage.getItem(ERA_KEY) ?? "";
const isOutdated = () => (sessionStorage.getItem(ERA_KEY) ?? "") !== era();
const tabs = new BroadcastChannel(STORAGE_KEY);
const tell = (notice: Notice) => isSigningOut || tabs.postMessage(notice);
const offer = () => tell({ kind: "offer", accounts: accounts.value, era: era() });

export let isSigningOut = false;
if (isOutdated()) beginEra();

// These are set before any screen is drawn. A change of identity draws all screens anew.
export let client: Client = connect({ address, retryForMs: RETRY_MS });
export let raw: Raw = client.raw;
export let caller: Caller;
/** The project's name, without `projects/`. */
export let project = "";

export const accounts = new Store(readStored<Account[]>(sessionStorage, STORAGE_KEY, []));
/** The caller, once the tab is signed in. */
export const signedIn = new Store<Caller | undefined>(undefined);
/** The cluster's refusal of a credential that it had accepted before. */
export const refusal = new Store<Error | undefined>(undefined);
/** The token whose view this tab shows instead of its own. */
export const viewedToken = () => sessionStorage.getItem(VIEW_KEY);
let renewing: Promise<void> | undefined;
let renewalTimer: ReturnType<typeof setTimeout>;

tabs.onmessage = ({ data }: MessageEvent<Notice>) => {
    if (followSignOut()) return;
    if (data.kind === "ask" && accounts.value.length > 0) offer();
    if (data.kind === "offer" && data.era === era() && accounts.value.length === 0) keep(data.accounts);
    if (data.kind === "renewed") replace(data.oldToken, data.account);
    if (data.kind === "signOut" && accounts.value.length > 0) leave();
};
// A page that Back takes from the browser's cache runs no script anew.
for (const type of ["pageshow", "storage", "focus"]) addEventListener(type, followSignOut);

/** The refusal to sign in with an invite, which has no rights until it is exchanged for a key. */
export class UnredeemedInvite extends Error {
    constructor(
        readonly invite: string,
        readonly guest: Caller,
    ) {
        super("this is an invite");
    }
}

/** Checks a credential, and makes it this tab's. */
export async function signIn(credential: Credential): Promise<void> {
    const token = credential.token.trim();
    const found = await callerOf(token);
    if (found.credential === CredentialKind.INVITE) throw new UnredeemedInvite(token, found);
    sessionStorage.removeItem(VIEW_KEY);
    enter({ ...credential, token, project: found.project.replace("projects/", "") }, found);
    offer();
}

/** Signs in with a stored account. Forgets the account if the cluster refuses it. */
export async function resume(account: Account): Promise<void> {
    try {
        const fresh = await renewed(account);
        enter(fresh, await callerOf(viewedToken() ?? fresh.token));
    } catch (error) {
        if (viewedToken()) await viewAs(undefined);
        else if (isRefusal(error)) keep(accounts.value.filter((other) => other.project !== account.project));
        throw error;
    }
}

/** Shows the console in this tab as the holder of another token sees it. `undefined` ends that. */
export async function viewAs(token: string | undefined): Promise<void> {
    if (token === undefined) sessionStorage.removeItem(VIEW_KEY);
    else await callerOf(token).then(() => sessionStorage.setItem(VIEW_KEY, token.trim()));
    location.assign(`${root}/`);
}

/** Asks the other tabs for their accounts, which then appear in `accounts`. */
export function askOpenTabs(): void {
    tell({ kind: "ask" });
}

/** Signs out all tabs, and revokes their tokens at the providers. */
export function signOut(): void {
    localStorage.setItem(ERA_KEY, `${Date.now()} ${Math.random()}`);
    tell({ kind: "signOut" });
    leave();
}

/** Returns the token for a call that does not go through `client`. */
export async function currentToken(): Promise<string> {
    const account = accounts.value.find((account) => account.project === project);
    return viewedToken() ?? (account ? (await renewed(account)).token : "");
}

export function displayName(): string {
    return caller.displayName || caller.participant || "Operator";
}

export function isRefusal(error: unknown): error is ConclaveError {
    return error instanceof ConclaveError && error.code === "UNAUTHENTICATED";
}

async function callerOf(token: string): Promise<Caller> {
    return (await connect({ address, token, retryForMs: RETRY_MS }).raw.getCaller({})).caller!;
}

function enter(account: Account, found: Caller): void {
    if (followSignOut()) return;
    keep([account, ...accounts.value.filter((other) => other.project !== account.project)]);
    if (signedIn.value) void client.close();
    client = connect({
        address,
        token: account.renewal ? currentToken : (viewedToken() ?? account.token),
        retryForMs: RETRY_MS,
    });
    raw = withRepeats(client.raw);
    caller = found;
    project = found.project.replace("projects/", "");
    refusal.set(undefined);
    signedIn.set(found);
}

/** Renews a token that is due. After a failure the old token stays, until the cluster refuses it. */
async function renewed(account: Account): Promise<Account> {
    if (!account.renewal || Date.now() < account.renewal.renewAt) return account;
    await (renewing ??= renewOnce(account, account.renewal).finally(() => (renewing = undefined)));
    return accounts.value.find(({ project }) => project === account.project) ?? account;
}

/** A provider may accept a refresh token only once, so one tab renews, and the others wait for its notice. */
function renewOnce(old: Account, renewal: Renewal): Promise<void> {
    return new Promise((resolve) => {
        const done = () => {
            unsubscribe();
            resolve();
        };
        const unsubscribe = accounts.subscribe(done);
        const attempt = async () => {
            if (!accounts.value.some(({ token }) => token === old.token)) return;
            const { renew } = await import("../screens/access/oidc");
            const account = { ...old, ...(await renew(renewal)) };
            replace(old.token, account);
            tell({ kind: "renewed", oldToken: old.token, account });
            await new Promise((release) => setTimeout(release, RENEWAL_LOCK_MS));
        };
        navigator.locks.request(`${STORAGE_KEY} ${renewal.renewAt}`, attempt).then(done, done);
    });
}

function replace(oldToken: string, account: Account): void {
    if (!accounts.value.some(({ token }) => token === oldToken)) return;
    keep(accounts.value.map((other) => (other.token === oldToken ? account : other)));
}

function keep(list: Account[]): void {
    sessionStorage.setItem(STORAGE_KEY, JSON.stringify(list));
    accounts.set(list);
    clearTimeout(renewalTimer);
    const [first] = list;
    if (first?.renewal) renewalTimer = setTimeout(() => renewed(first), first.renewal.renewAt - Date.now() + 10);
}

function beginEra(): void {
    sessionStorage.clear();
    sessionStorage.setItem(ERA_KEY, era());
}

/** Returns true if the tab is signing out. */
function followSignOut(): boolean {
    if (!isSigningOut && isOutdated()) (accounts.value.length > 0 ? leave : beginEra)();
    return isSigningOut;
}

function leave(): void {
    if (isSigningOut) return;
    isSigningOut = true;
    tabs.close();
    sessionStorage.clear();
    const revocations = accounts.value.map(async ({ renewal }) => {
        if (renewal) await (await import("../screens/access/oidc")).revoke(renewal);
    });
    const patience = new Promise((resolve) => setTimeout(resolve, REVOCATION_MS));
    void Promise.race([Promise.allSettled(revocations), patience]).then(() => {
        // A renewal may have ended meanwhile.
        sessionStorage.clear();
        location.reload();
    });
}

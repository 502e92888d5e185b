// Reads the address with which the page was opened, and signs in with what it brings.

import { accounts, address, askOpenTabs, navigate, resume, root, signIn } from "../data";

export type Entry =
    { kind: "watch" } | { kind: "parc"; room: string; token: string } | { kind: "console"; token: string };

/** Time for which a new tab waits for the open tabs before it shows the form. A later answer still counts. */
const ASK_MS = 200;

/** Also removes a credential from the address. */
export function readEntry(): Entry {
    if (location.pathname === `${root}/watch`) return { kind: "watch" };
    const link = new URLSearchParams(location.hash.slice(1));
    const token = link.get("token") ?? "";
    const isBelowRoot = location.pathname.startsWith(`${root}/`);
    const parcRoom = !isBelowRoot && new URLSearchParams(location.search).get("room");
    history.replaceState(null, "", isBelowRoot || parcRoom ? location.pathname + location.search : `${root}/`);
    if (parcRoom) {
        const key = `conclave.parc.${parcRoom}`;
        if (token) sessionStorage.setItem(key, token);
        return { kind: "parc", room: parcRoom, token: sessionStorage.getItem(key) ?? "" };
    }
    const room = link.get("room");
    if (room) {
        // The router adds the project, which only the credential knows.
        const query = new URLSearchParams({ path: link.get("document") || "notes", create: "1" });
        history.replaceState(null, "", `${root}/rooms/${encodeURIComponent(room)}/documents?${query}`);
    }
    return { kind: "console", token };
}

/** Signs in with a link's token, a provider's answer or a stored account, if there is any. */
export async function signInSilently(token: string): Promise<void> {
    if (token) return signIn({ token });
    if (location.pathname === `${root}/callback` && location.search) {
        const { finishSignIn } = await import("../screens/access/oidc");
        const { returnTo, ...credential } = await finishSignIn(address);
        navigate(returnTo, { replace: true });
        return signIn(credential);
    }
    if (accounts.value.length === 0) {
        askOpenTabs();
        await new Promise((resolve) => setTimeout(resolve, ASK_MS));
    }
    const isAddressed = ({ project }: { project: string }) =>
        `${location.pathname}/`.startsWith(`${root}/p/${project}/`);
    const account = accounts.value.find(isAddressed) ?? accounts.value[0];
    if (account) await resume(account);
}

// Predicts the cluster's access checks, so that a button can name the scope that it lacks. The cluster decides.

import { type Caller, CredentialKind } from "conclave-client/api";

import { caller } from "./session";

const BEYOND_ADMIN = /^(secrets|keys|project|usage|purge)/;

/** Returns the name of the room to which a credential is limited. Empty if it covers a group of rooms, or all. */
export function onlyRoom(who: Caller = caller): string {
    return who.room.endsWith("*") ? "" : who.room.replace("rooms/", "");
}

/** True if the caller has a scope, such as `rooms.write`, `state=KEY`, `state.read`, `project` or `operator`. */
export function can(scope: string, who: Caller | undefined = caller): boolean {
    if (!who) return false;
    if (scope === "operator") return who.operator;
    if (who.credential === CredentialKind.API_KEY || (scope === "project" && (who.managesProject || who.operator)))
        return true;
    if (scope === "rooms.list" && onlyRoom(who)) return false;
    if (who.scopes.includes("admin") && !BEYOND_ADMIN.test(scope)) return true;
    const wanted = parse(scope);
    const grants = who.scopes.map(parse).filter(({ family }) => family === wanted.family);
    const { name } = wanted;
    // The first pattern that matches decides.
    const deciding = name === undefined ? grants : grants.filter((grant) => matches(grant.name, name)).slice(0, 1);
    if (deciding.some((grant) => wanted.isReadOnly || !grant.isReadOnly)) return true;
    return scope.startsWith("queues.read") && can(scope.replace("read", "receive"), who);
}

function parse(scope: string): { family: string; isReadOnly: boolean; name?: string } {
    const [, family = "", read, name] = /^([^=]*?)(\.read)?(?:=(.*))?$/s.exec(scope)!;
    return { family, isReadOnly: Boolean(read), name };
}

function matches(pattern = "*", name: string): boolean {
    return pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern;
}

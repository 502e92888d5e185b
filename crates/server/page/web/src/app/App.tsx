// Chooses between the sign-in page, the console, and the two views that need no sign-in.

import { useEffect, useState } from "react";

import { accounts, isOutage, signedIn } from "../data";
import { useStore } from "../data/store";
import { Loading, Toasts } from "../ui";
import { Boundary } from "./Boundary";
import { type Entry, signInSilently } from "./entry";
import { Frame } from "./Frame";
import { later } from "./later";
import { OrphanedText } from "./OrphanedText";
import { SignInPage } from "./SignIn";
import { useTheme } from "./theme";

const Watch = later(() => import("../screens/teams/Watch"));
const Parc = later(() => import("../screens/parc/Dashboard"));
const RETRY_MS = 2000;

export function App({ entry }: { entry: Entry }) {
    useTheme();
    return (
        <>
            <Boundary>
                {entry.kind === "watch" && <Watch />}
                {entry.kind === "parc" && <Parc room={entry.room} token={entry.token} />}
                {entry.kind === "console" && <Console token={entry.token} />}
            </Boundary>
            <OrphanedText />
            <Toasts />
        </>
    );
}

function Console({ token }: { token: string }) {
    const caller = useStore(signedIn);
    const hasAccount = useStore(accounts).length > 0;
    const [outcome, setOutcome] = useState<{ error?: unknown }>();
    const attempt = () =>
        void signInSilently(token).then(
            () => setOutcome({}),
            (error) => setOutcome({ error }),
        );
    useEffect(attempt, []);
    useEffect(() => {
        if (caller || !outcome || !(outcome.error ? isOutage(outcome.error) : hasAccount)) return;
        const timer = setTimeout(attempt, outcome.error ? RETRY_MS : 0);
        return () => clearTimeout(timer);
    }, [caller, outcome, hasAccount]);
    if (caller) return <Frame key={`${caller.project} ${caller.participant}`} />;
    return outcome ? <SignInPage error={outcome.error} /> : <Loading />;
}

// Signs in with a pasted credential, or through a provider.

import { LogIn } from "lucide-react";
import { type SyntheticEvent, useState } from "react";

import { UnredeemedInvite, address, signIn, useRead } from "../data";
import type { Provider } from "../screens/access/oidc";
import { Button, ErrorNote, Modal, TextField } from "../ui";
import { later } from "./later";
import { Logo } from "./Logo";

const oidc = () => import("../screens/access/oidc");
const AcceptInvite = later(() => import("./AcceptInvite"));

export function SignInPage({ error }: { error: unknown }) {
    return (
        <main className="sign-in-page">
            <div className="card">
                <SignInForm earlierError={error} />
            </div>
            <p className="muted">
                On your own machine, <code>conclave dev</code> prints a link that signs you in.
            </p>
        </main>
    );
}

export function SignInDialog({ onClose, onDone = onClose }: { onClose(): void; onDone?: () => void }) {
    return (
        <Modal label="Sign in" className="sign-in-dialog" closedby="any" onClose={onClose}>
            <SignInForm onDone={onDone} />
        </Modal>
    );
}

function SignInForm({ earlierError, onDone }: { earlierError?: unknown; onDone?: () => void }) {
    const [token, setToken] = useState("");
    const [error, setError] = useState<unknown>();
    const [declined, setDeclined] = useState<UnredeemedInvite>();
    const [isChecking, setChecking] = useState(false);
    const providers = useRead(["providers to sign in"], async () => (await oidc()).listProviders(address)).data ?? [];
    const spansProjects = providers.some(({ project }) => project !== providers[0]?.project);
    const visit = async (provider: Provider) => (await oidc()).beginSignIn(address, provider).catch(setError);
    const submit = (event: SyntheticEvent) => {
        event.preventDefault();
        setChecking(true);
        void signIn({ token })
            .then(onDone, setError)
            .finally(() => setChecking(false));
    };
    const refusal = error ?? earlierError;
    if (refusal instanceof UnredeemedInvite && refusal !== declined)
        return <AcceptInvite refusal={refusal} onBack={() => setDeclined(refusal)} onDone={onDone} />;
    return (
        <form className="sign-in" onSubmit={submit}>
            <Logo />
            <h1>Sign in to Conclave</h1>
            {providers.map((provider) => (
                <Button key={provider.project + provider.name} icon={LogIn} onClick={() => visit(provider)}>
                    Sign in with {provider.display_name}{" "}
                    {spansProjects && <span className="muted">{provider.project}</span>}
                </Button>
            ))}
            {providers.length > 0 && <hr />}
            <TextField
                label="Key or token"
                type="password"
                required
                autoFocus
                value={token}
                onChange={setToken}
                hint="An API key, a room key, a token or an invite, but never the cluster token. Only your open tabs keep it."
            />
            <ErrorNote error={refusal !== declined && refusal} />
            <Button type="submit" variant="primary" disabled={isChecking}>
                Sign in
            </Button>
        </form>
    );
}

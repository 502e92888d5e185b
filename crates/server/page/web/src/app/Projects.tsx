// Switches between projects. A credential opens the rooms of one project only, even an operator's.

import { Check, ChevronsUpDown, Folder, KeyRound, Plus } from "lucide-react";
import { useEffect, useState } from "react";

import {
    accounts,
    can,
    cli,
    displayName,
    isRefusal,
    navigate,
    paths,
    project,
    raw,
    resume,
    root,
    shortName,
    signIn,
    useCall,
    viewedToken,
} from "../data";
import { useStore } from "../data/store";
import { Action, Button, Card, Empty, ErrorNote, Loading, Menu, MenuItem, Page, TextField } from "../ui";
import { Logo } from "./Logo";
import { SignInDialog } from "./SignIn";

const VISIT_HOURS = 12;
/** Another gateway learns of a new key within this time. */
const NEW_KEY_MS = 5000;

export function ProjectSwitch() {
    const trigger = (
        <>
            <Logo />
            <span className="grow">
                <b className="clip">{project || "Conclave"}</b>
                <span className="clip muted small">{location.host}</span>
            </span>
            <ChevronsUpDown />
        </>
    );
    return (
        <Menu label="Switch project" variant="quiet" className="project-switch" trigger={trigger}>
            <ProjectItems />
        </Menu>
    );
}

function ProjectItems() {
    const [isSigningIn, setSigningIn] = useState(false);
    const [name, setName] = useState("");
    const all = useCall("listProjects", {}, { enabled: can("operator") }).data?.projects ?? [];
    const names = new Set([
        ...useStore(accounts).map(({ project }) => project),
        ...all.filter(({ deleting }) => !deleting).map(({ name }) => shortName(name)),
    ]);
    const create = () => raw.createProject({ name: `projects/${name}` }).then(() => navigate(`${root}/p/${name}`));
    const goHome = () => {
        setSigningIn(false);
        navigate(paths.project());
    };
    return (
        <>
            {[...names]
                .filter(Boolean)
                .sort()
                .map((name) => (
                    <MenuItem key={name} icon={name === project ? Check : Folder} to={`${root}/p/${name}`}>
                        {name}
                    </MenuItem>
                ))}
            <hr />
            <Action
                label="Create project"
                icon={Plus}
                scope="operator"
                command={cli("projects", "create", name)}
                run={create}
            >
                <TextField label="Name" required value={name} onChange={setName} />
            </Action>
            <MenuItem icon={KeyRound} onClick={() => setSigningIn(true)}>
                Use another key
            </MenuItem>
            {isSigningIn && <SignInDialog onClose={() => setSigningIn(false)} onDone={goHome} />}
        </>
    );
}

/** The page for an address in another project than the caller's. */
export function OtherProject({ name }: { name: string }) {
    const account = useStore(accounts).find(({ project }) => project === name && !viewedToken());
    const [error, setError] = useState<unknown>();
    const [isSigningIn, setSigningIn] = useState(false);
    useEffect(() => {
        // After a sign-in, the address may lag behind the caller by a moment.
        const timer = setTimeout(() => account && resume(account).catch(setError));
        return () => clearTimeout(timer);
    }, [name]);
    if (account && !error) return <Loading />;
    const command = cli("keys", "create", "--project", name, "--operator", "--ttl", `${VISIT_HOURS}h`);
    const actions = (
        <>
            <Button onClick={() => setSigningIn(true)}>Sign in</Button>
            <Action
                label="Open as operator"
                variant="primary"
                scope="operator"
                command={command}
                run={() => visit(name)}
            >
                This creates an operator key in {name}, which expires after {VISIT_HOURS} hours. The project’s owner
                sees it under Access.
            </Action>
        </>
    );
    return (
        <Page title={name}>
            <ErrorNote error={error} />
            <Card fill>
                <Empty icon={KeyRound} title={`You are not signed in to ${name}`} actions={actions}>
                    Each project has its own credentials.
                </Empty>
            </Card>
            {isSigningIn && <SignInDialog onClose={() => setSigningIn(false)} />}
        </Page>
    );
}

async function visit(name: string): Promise<void> {
    const ttl = { seconds: BigInt(VISIT_HOURS * 3600) };
    const { key } = await raw.createApiKey({
        parent: `projects/${name}`,
        displayName: displayName(),
        operator: true,
        ttl,
    });
    for (const deadline = Date.now() + NEW_KEY_MS; ; await new Promise((resolve) => setTimeout(resolve, 250))) {
        try {
            return await signIn({ token: key });
        } catch (error) {
            if (!isRefusal(error) || Date.now() > deadline) throw error;
        }
    }
}

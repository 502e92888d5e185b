// parc's dashboard at `/?room=ID#token=TOKEN`. It uses parc's own tokens, and no sign-in.

import { KeyRound } from "lucide-react";
import { useEffect, useState } from "react";

import { Button, Dialog, Page, TextField } from "../../ui";
import { Board } from "./Board";

export default function Dashboard({ room, token: linked }: { room: string; token: string }) {
    const storageKey = `conclave.parc.${room}`;
    const [token, setToken] = useState(linked);
    const [typed, setTyped] = useState<string>();
    useEffect(() => sessionStorage.setItem(storageKey, token), [storageKey, token]);
    const change = () => {
        setToken(typed?.trim() ?? "");
        setTyped(undefined);
    };
    const button = (
        <Button icon={KeyRound} onClick={() => setTyped("")}>
            {token ? "Change token" : "Enter a token"}
        </Button>
    );
    return (
        <>
            <Board
                key={token}
                id={room}
                token={token}
                frame={({ title, subtitle, isLive }, content) => (
                    <Page
                        title={title}
                        live={isLive || undefined}
                        actions={
                            <>
                                <span className="muted clip">{subtitle}</span>
                                {button}
                            </>
                        }
                    >
                        {content}
                    </Page>
                )}
            />
            {typed !== undefined && (
                <Dialog
                    title={`Open ${room}`}
                    onClose={() => setTyped(undefined)}
                    onSubmit={change}
                    footer={
                        <Button type="submit" variant="primary">
                            Open
                        </Button>
                    }
                >
                    <TextField
                        label="Token"
                        type="password"
                        hint="The room token, the view token or an agent's token. It stays in this tab."
                        value={typed}
                        onChange={setTyped}
                    />
                </Dialog>
            )}
        </>
    );
}

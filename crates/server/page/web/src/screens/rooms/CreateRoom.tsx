// The form that creates a room and opens it.

import { Plus } from "lucide-react";
import { useState } from "react";

import { cli, navigate, paths, raw } from "../../data";
import { Action, TextField } from "../../ui";

export function CreateRoom() {
    const [name, setName] = useState("");
    const create = async () => {
        await raw.createRoom({ name: `rooms/${name}` });
        navigate(paths.room(name));
    };
    return (
        <Action
            label="Create room"
            icon={Plus}
            variant="primary"
            scope="rooms.write"
            onOpen={() => setName("")}
            run={create}
            command={cli("rooms", "create", name.startsWith("-") && "--", name)}
        >
            <TextField
                label="Name"
                required
                pattern="[a-z0-9\-]{1,63}"
                hint="1 to 63 lower-case letters, digits and hyphens"
                value={name}
                onChange={setName}
            />
        </Action>
    );
}

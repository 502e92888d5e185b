// parc's dashboard as a tab of a room.

import { Zap } from "lucide-react";

import { can, curl, currentToken, useCall, useRoom } from "../../data";
import { Card, Empty, Loaded } from "../../ui";
import { Board } from "./Board";

export default function Actions() {
    const read = useCall("getRoom", { name: useRoom().parent });
    const id = read.data?.room?.annotations.parc;
    const other = (
        <Empty icon={Zap} title="Only parc rooms have actions" code={curl("POST", "/parc/rooms", { id: "game" })} />
    );
    if (id && can("admin"))
        return <Board id={id} token={currentToken} frame={(_, content) => content} firstTab="actions" />;
    return (
        <Card fill>
            <Loaded read={read}>{() => (id ? <Empty icon={Zap} title="Needs the scope admin" /> : other)}</Loaded>
        </Card>
    );
}

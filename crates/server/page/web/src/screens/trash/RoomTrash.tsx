// The trash of one room.

import { can, useCall, useRoom } from "../../data";
import { CURRENT } from "../records/Records";
import { Entries } from "./Entries";
import { Lock } from "./Lock";

export default function RoomTrash() {
    const { room, parent } = useRoom();
    const found = useCall("getRoom", { name: parent }, { ...CURRENT, enabled: can("rooms.read") }).data?.room;
    return <Entries room={room} actions={found && <Lock locked={found.locked} />} />;
}

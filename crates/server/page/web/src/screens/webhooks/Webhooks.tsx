// A room's outgoing and incoming webhooks.

import { setParams, useParam } from "../../data";
import { Tabs } from "../../ui";
import { Incoming } from "./Incoming";
import { Outgoing } from "./Outgoing";

const TABS = [
    { id: "outgoing", label: "Outgoing" },
    { id: "incoming", label: "Incoming" },
];

export default function Webhooks() {
    const [view] = useParam("view", "outgoing");
    const show = (view: string) => setParams({ view, webhook: "", row: "", q: "" });
    const tabs = <Tabs label="Webhooks" tabs={TABS} value={view} onChange={show} />;
    return view === "incoming" ? <Incoming tabs={tabs} /> : <Outgoing tabs={tabs} />;
}

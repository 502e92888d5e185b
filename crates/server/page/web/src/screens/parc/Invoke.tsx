// Makes a form of an action's parameters. Values stay JSON text, so that no number is rounded.

import type { ParcDefinition } from "conclave-client";
import { Play, Send } from "lucide-react";
import { type SyntheticEvent, useState } from "react";

import { isJson, useKept } from "../../data";
import {
    Button,
    CopyCommand,
    ErrorNote,
    Facts,
    Select,
    TextArea,
    TextField,
    ValueView,
    useObstacle,
    useWrite,
} from "../../ui";
import { type Visit, asList, asObject, asText, invokeCommand, jsonOf, obstacleOf } from "./model";

interface Parameter {
    name: string;
    type: string;
    hint: string;
    choices: unknown[];
}

const LOSSES = new Map([
    ["_delete_state", "The entry's value is lost."],
    ["_delete_action", "The action's definition is lost."],
    ["_delete_view", "The view's definition is lost."],
]);

export function Invoke({ visit, action }: { visit: Visit; action: ParcDefinition }) {
    const [texts, setTexts] = useState(new Map<string, string>());
    const [outcome, setOutcome] = useState<{ result?: unknown; error?: unknown }>({});
    const write = useWrite((error) => setOutcome({ error }));
    const obstacle = useObstacle() ?? obstacleOf(visit);
    const parameters = Object.entries(asObject(action.params)).map(parameterOf);
    const params = () => {
        const given = parameters.filter(({ name }) => texts.get(name));
        return `{${given.map((one) => `${jsonOf(one.name)}: ${encode(one, texts.get(one.name)!)}`).join(", ")}}`;
    };
    const submit = (event: SyntheticEvent) => {
        event.preventDefault();
        void write.run(
            async () => setOutcome({ result: await visit.room.invoke(action.id, params(), visit.agent) }),
            `Invoked ${action.id}`,
        );
    };
    return (
        <form className="stack" onSubmit={submit}>
            <Facts
                facts={{
                    Purpose: asText(action.description),
                    "Only if": asText(action.if) && <span className="mono">{asText(action.if)}</span>,
                    Warning: LOSSES.get(action.id),
                }}
            />
            {parameters.map((one) => (
                <Field
                    key={one.name}
                    {...one}
                    value={texts.get(one.name) ?? ""}
                    onChange={(text) => setTexts(new Map(texts).set(one.name, text))}
                />
            ))}
            <div className="inline wrap">
                <span className="grow">
                    <CopyCommand command={() => invokeCommand(visit, action.id, params())} />
                </span>
                <Button
                    type="submit"
                    variant="primary"
                    icon={Play}
                    data-writes="direct"
                    disabled={write.isRunning || Boolean(obstacle)}
                >
                    Invoke
                </Button>
            </div>
            <ErrorNote error={obstacle ?? outcome.error} />
            {outcome.result !== undefined && <ValueView title="Result" value={jsonOf(outcome.result)} />}
        </form>
    );
}

export function Compose({ visit }: { visit: Visit }) {
    const [body, setBody] = useKept("parc message", visit.id);
    const write = useWrite();
    const obstacle = useObstacle() ?? obstacleOf(visit);
    const submit = async (event: SyntheticEvent) => {
        event.preventDefault();
        if (await write.run(() => visit.room.invoke("_send_message", { body }, visit.agent)))
            setBody((now) => (now === body ? "" : now));
    };
    return (
        <form className="inline grow" onSubmit={submit}>
            <div className="grow">
                <TextField
                    bare
                    label="New message"
                    disabled={Boolean(obstacle)}
                    placeholder={obstacle ?? "Write to the room"}
                    value={body}
                    onChange={setBody}
                />
            </div>
            <CopyCommand iconOnly command={() => invokeCommand(visit, "_send_message", jsonOf({ body }))} />
            <Button type="submit" variant="primary" icon={Send} data-writes="typed" disabled={!body || write.isRunning}>
                Send
            </Button>
        </form>
    );
}

function parameterOf([name, declared]: [string, unknown]): Parameter {
    const rule = asObject(declared);
    const type = asText(rule.type) || "any";
    return {
        name,
        type,
        hint: asText(rule.description),
        choices: asList(rule.enum ?? (type === "boolean" && [true, false])),
    };
}

function Field({ name, type, choices, ...field }: Parameter & { value: string; onChange(text: string): void }) {
    if (choices.length > 0)
        return (
            <Select
                label={name}
                options={[
                    { id: "", label: "Not set" },
                    ...choices.map((choice) => ({ id: jsonOf(choice), label: asText(choice) })),
                ]}
                {...field}
            />
        );
    if (type === "object" || type === "array")
        return <TextArea label={name} mono rows={2} placeholder={`JSON ${type}`} {...field} />;
    return <TextField label={name} placeholder={type === "any" ? "JSON or text" : type} {...field} />;
}

function encode({ name, type, choices }: Parameter, text: string): string {
    if (choices.length > 0 || (type !== "string" && isJson(text))) return text;
    if (type === "string" || type === "any") return JSON.stringify(text);
    throw new Error(`“${name}” must be a JSON ${type}`);
}

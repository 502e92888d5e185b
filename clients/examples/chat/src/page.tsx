// One chat, whose room is named in the page's address.

import { connect } from "conclave-client";
import { RoomProvider, useEntries, useRoom, useStream } from "conclave-client/react";
import type { ReactNode } from "react";
import { createRoot } from "react-dom/client";

import { Notes, Uploads } from "./shared.js";
import { type Turn, answerPath, turnKey } from "./turn.js";

function Chat(): ReactNode {
    const room = useRoom();
    const turns = [...(useEntries<Turn>("turns/")?.values() ?? [])].reverse();
    async function ask(form: FormData): Promise<void> {
        const prompt = String(form.get("prompt"));
        // The jobs of a group run one after another.
        const { id } = await room.queue("prompts").submit(prompt, { group: "chat" });
        await room.state.put(turnKey(id), { job: id, prompt } satisfies Turn);
    }
    return (
        <main>
            <section tabIndex={0}>
                {turns.map((turn) => (
                    <Exchange key={turn.job} {...turn} />
                ))}
            </section>
            <form action={(form) => void ask(form).catch(alert)}>
                <input name="prompt" aria-label="Prompt" placeholder="Ask something" autoComplete="off" required />
                <button>Send</button>
            </form>
        </main>
    );
}

function Exchange({ job, prompt }: Turn): ReactNode {
    const room = useRoom();
    const { text, state, error } = useStream(answerPath(job), { job });
    const isRunning = state === "waiting" || state === "open";
    return (
        <article aria-busy={isRunning}>
            <p className="prompt">{prompt}</p>
            <p className="answer">{text}</p>
            {isRunning && <button onClick={() => room.job(job).cancel().catch(alert)}>Stop</button>}
            {!isRunning && state !== "complete" && <em>{error || "Stopped"}</em>}
        </article>
    );
}

const name = location.hash.slice(1) || `chat-${crypto.randomUUID()}`;
history.replaceState(null, "", `#${name}`);
addEventListener("hashchange", () => location.reload());
const join = async (): Promise<{ address: string; token: string }> =>
    (await fetch(`/join/${name}`, { method: "POST" })).json();

join().then(({ address }) => {
    const client = connect({ address, token: async () => (await join()).token });
    createRoot(document.querySelector("#app")!, { onUncaughtError: (error) => alert(error) }).render(
        <RoomProvider client={client} name={name}>
            <Chat />
            <aside>
                <h2>Shared notes</h2>
                <Notes />
                <h2>Files</h2>
                <Uploads />
            </aside>
        </RoomProvider>,
    );
}, alert);

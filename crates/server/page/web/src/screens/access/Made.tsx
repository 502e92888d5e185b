// The keys, guests and webhooks that a credential has made, and that its revocation ends.

import type { Made as Thing } from "conclave-client/api";
import type { ReactNode } from "react";

import { paths, shortName, useNextPage, usePages } from "../../data";
import { Ago, Badge, Link, Loaded, Loading } from "../../ui";
import { projectName } from "./grants";

/** `maker` is as `ListMade` takes it. */
export function Made({ maker }: { maker: string }): ReactNode {
    const read = usePages("listMade", { parent: projectName(), maker, pageSize: 1000 }, (page) => page.made);
    useNextPage(read, true);
    return (
        <Loaded read={read}>
            {() => (
                <>
                    {read.rows.map((thing) => (
                        <Line key={thing.name} {...thing} />
                    ))}
                    {read.hasMore ? (
                        <Loading />
                    ) : (
                        read.rows.length === 0 && <p className="muted">No key, guest or webhook.</p>
                    )}
                </>
            )}
        </Loaded>
    );
}

function Line({ name, description, createTime, ended }: Thing): ReactNode {
    const [, room = "", collection] = name.split("/");
    const id = shortName(name);
    const { kind, to } =
        collection === "apiKeys"
            ? { kind: "API key", to: paths.project("access", { q: id }) }
            : collection === "keys"
              ? { kind: `Key of ${room}`, to: paths.room(room, "people", { item: name }) }
              : room === "-"
                ? { kind: `Webhook ${id}`, to: "" }
                : { kind: `Webhook of ${room}`, to: paths.room(room, "webhooks", { webhook: id }) };
    return (
        <div className="inline">
            <Link className="clip" to={to}>
                {description || id}
            </Link>
            <span className="muted clip grow">{kind}</span>
            {ended && <Badge>{collection === "webhooks" ? "Paused" : "Ended"}</Badge>}
            <span className="row-end">
                <Ago time={createTime} />
            </span>
        </div>
    );
}

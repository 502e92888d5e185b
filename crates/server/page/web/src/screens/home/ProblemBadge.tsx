// A queue's problem in a table, as a link to its remedy.

import type { QueueProblem } from "conclave-client/api";
import { CircleAlert, TriangleAlert } from "lucide-react";

import { Badge, Link } from "../../ui";
import { describe } from "./problems";

export function ProblemBadge({ room, problem }: { room: string; problem: QueueProblem }) {
    const { to, tone, title, label } = describe(room, problem);
    return (
        <Link to={to} className="inline">
            <Badge tone={tone} icon={tone === "bad" ? CircleAlert : TriangleAlert} title={title}>
                {label}
            </Badge>
        </Link>
    );
}

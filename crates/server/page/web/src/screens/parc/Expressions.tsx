// Evaluates CEL expressions in a parc room.

import { Play, SquareFunction } from "lucide-react";
import { type SyntheticEvent, useState } from "react";

import { Button, Card, CopyCommand, Empty, ErrorNote, Section, TextField, ValueView } from "../../ui";
import type { SectionProps } from "./Listing";
import { commandOf, jsonOf } from "./model";

const EXAMPLES = ["state._shared", "size(agents)", "messages.count", "views"];
const MAX_RESULTS = 20;

export function Expressions({ visit, tabs }: SectionProps) {
    const [text, setText] = useState("");
    const [results, setResults] = useState<{ expr: string; value?: string; error?: unknown }[]>([]);
    const evaluate = async (expr: string) => {
        setText(expr);
        const outcome = await visit.room.evaluate(expr).then(
            (value) => ({ value: jsonOf(value) }),
            (error) => ({ error }),
        );
        setResults((earlier) =>
            [{ expr, ...outcome }, ...earlier.filter((result) => result.expr !== expr)].slice(0, MAX_RESULTS),
        );
    };
    const submit = (event: SyntheticEvent) => {
        event.preventDefault();
        void evaluate(text);
    };
    const examples = EXAMPLES.map((expr) => (
        <Button key={expr} small className="mono" onClick={() => evaluate(expr)}>
            {expr}
        </Button>
    ));
    return (
        <Card fill padded tabs={tabs}>
            <form className="inline" onSubmit={submit}>
                <div className="grow">
                    <TextField
                        bare
                        mono
                        required
                        label="Expression"
                        placeholder="state._shared.turn > 3"
                        value={text}
                        onChange={setText}
                    />
                </div>
                <CopyCommand iconOnly command={() => commandOf(visit, "eval", { expr: text })} />
                <Button type="submit" variant="primary" icon={Play}>
                    Evaluate
                </Button>
            </form>
            {results.length === 0 && (
                <Empty icon={SquareFunction} title="Try a condition before an agent waits for it" actions={examples}>
                    Expressions are CEL. They change nothing, and see what your own token sees.
                </Empty>
            )}
            {results.map(({ expr, value, error }) =>
                value ? (
                    <ValueView key={expr} title={expr} value={value} />
                ) : (
                    <Section key={expr} title={expr}>
                        <ErrorNote error={error} />
                    </Section>
                ),
            )}
        </Card>
    );
}

import { type ComponentType, useEffect, useState } from "react";

/** Loads a component at its first use. React's `lazy` would hold each screen back for 300 ms. */
export function later<Props extends object>(load: () => Promise<{ default: ComponentType<Props> }>) {
    let Loaded: ComponentType<Props> | undefined;
    return function Later(props: Props) {
        const [outcome, setOutcome] = useState<{ error?: unknown }>();
        useEffect(() => {
            if (Loaded) return;
            const show = (module: { default: ComponentType<Props> }) => {
                Loaded = module.default;
                setOutcome({});
            };
            load().then(show, (error) => setOutcome({ error }));
        }, []);
        if (outcome?.error) throw outcome.error;
        return Loaded ? <Loaded {...props} /> : <span hidden aria-busy />;
    };
}

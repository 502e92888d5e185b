import { CircleAlert } from "lucide-react";
import { Component, type ReactNode } from "react";

import { Button, Empty, describeError } from "../ui";

/** Stands in for a part that has failed. An upgrade of the gateway removes the old parts' files. */
export class Boundary extends Component<{ silent?: boolean; children: ReactNode }, { error?: unknown }> {
    override state: { error?: unknown } = {};

    static getDerivedStateFromError(error: unknown) {
        return { error };
    }

    override render() {
        const { silent, children } = this.props;
        if (!this.state.error) return children;
        if (silent) return null;
        const reload = <Button onClick={() => location.reload()}>Reload</Button>;
        return (
            <Empty icon={CircleAlert} title="This screen could not be shown" actions={reload}>
                {describeError(this.state.error)}
            </Empty>
        );
    }
}

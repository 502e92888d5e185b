import "./ui/theme.css";
import "./ui/controls.css";
import "./ui/layout.css";
import "./ui/content.css";
import "./app/frame.css";

import { QueryClientProvider } from "@tanstack/react-query";
import { createRoot } from "react-dom/client";

import { App } from "./app/App";
import { readEntry } from "./app/entry";
import { queries } from "./data";

createRoot(document.getElementById("root")!).render(
    <QueryClientProvider client={queries}>
        <App entry={readEntry()} />
    </QueryClientProvider>,
);

// A link that differs only in its fragment does not load the page again.
addEventListener("hashchange", () => location.hash && location.reload());

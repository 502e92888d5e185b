// The trash of a project, and for an operator the deleted projects.

import { can, paths, useParam } from "../../data";
import { Page, Tabs } from "../../ui";
import { DeletedProjects } from "./DeletedProjects";
import { Entries } from "./Entries";
import { Protection } from "./Protection";

export default function Trash() {
    const showsProjects = useParam("view")[0] === "projects" && can("operator");
    const tabs = [
        { id: "", label: "In this project", to: paths.project("trash") },
        { id: "projects", label: "Deleted projects", to: paths.project("trash", { view: "projects" }) },
    ];
    return (
        <Page
            title="Trash"
            live
            tabs={can("operator") && <Tabs label="Trash" tabs={tabs} value={showsProjects ? "projects" : ""} />}
        >
            {showsProjects ? <DeletedProjects /> : <Entries notice={can("project") && <Protection />} />}
        </Page>
    );
}

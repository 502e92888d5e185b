// Answers "who has access?" for a project.

import { paths, useCall, useParam } from "../../data";
import { Page, Tabs } from "../../ui";
import { ApiKeys } from "./ApiKeys";
import { POLLED, projectName } from "./grants";
import { Providers } from "./Providers";
import { Tokens } from "./Tokens";

export default function Access() {
    const [tab] = useParam("tab");
    const keys = useCall("listApiKeys", { parent: projectName() }, POLLED);
    const providers = useCall("listIdentityProviders", { parent: projectName() }, POLLED);
    const tabs = [
        { id: "", label: "API keys", count: keys.data?.apiKeys.filter((key) => !key.ended).length },
        { id: "tokens", label: "Tokens" },
        { id: "providers", label: "Providers", count: providers.data?.identityProviders.length },
    ].map((tab) => ({ ...tab, to: paths.project("access", { tab: tab.id }) }));
    return (
        <Page title="Access" tabs={<Tabs label="Kinds of credential" tabs={tabs} value={tab} />}>
            {tab === "tokens" ? (
                <Tokens />
            ) : tab === "providers" ? (
                <Providers read={providers} />
            ) : (
                <ApiKeys read={keys} />
            )}
        </Page>
    );
}

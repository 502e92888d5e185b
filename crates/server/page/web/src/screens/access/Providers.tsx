// Lists identity providers with their rules.

import type { IdentityProvider, IdentityRule } from "conclave-client/api";
import { Fingerprint, LogIn, Trash2 } from "lucide-react";

import { type Read, type ResponseOf, raw, shortName } from "../../data";
import { Badge, Card, Change, Columns, Empty, Facts, Loaded, PageActions, Section } from "../../ui";
import { Scopes, projectCli } from "./grants";
import { PutProvider, readProvider } from "./PutProvider";

export function Providers({ read }: { read: Read<ResponseOf<"listIdentityProviders">> }) {
    const empty = (
        <Card fill>
            <Empty
                icon={Fingerprint}
                title="No identity providers"
                code={projectCli("providers put", "login", "--file=login.toml")}
            >
                With an OpenID Connect provider, people sign in under their own names.
            </Empty>
        </Card>
    );
    return (
        <>
            <PageActions>
                <PutProvider />
            </PageActions>
            <Loaded read={read}>
                {({ identityProviders: all }) =>
                    all.length === 0
                        ? empty
                        : all.map((provider) => <Provider key={provider.name} provider={provider} />)
                }
            </Loaded>
        </>
    );
}

function Provider({ provider }: { provider: IdentityProvider }) {
    const { name, rules, clientId } = provider;
    const id = shortName(name);
    const actions = (
        <>
            <Change
                label="Delete…"
                icon={Trash2}
                scope={rules.some((rule) => rule.scopes.includes("operator")) ? "operator" : "project"}
                confirmName={id}
                done="Provider deleted"
                loses="Its rules are lost, and all who signed in through it lose access. Only an operator can add it again."
                command={projectCli("providers delete", id)}
                record={provider}
                read={() => readProvider(id)}
                run={({ etag }) => raw.deleteIdentityProvider({ name, etag })}
            />
            <PutProvider present={provider} />
        </>
    );
    return (
        <Card
            padded
            title={provider.displayName || id}
            note={
                clientId && (
                    <Badge tone="good" icon={LogIn}>
                        On the sign-in page
                    </Badge>
                )
            }
            actions={actions}
        >
            <Columns>
                <Section title="Tokens">
                    <Facts
                        facts={{
                            Issuer: provider.issuer,
                            Audience: provider.audience,
                            "Client id": clientId,
                            "Name from": provider.participantClaim || "sub",
                            "Name prefix": provider.participantPrefix,
                        }}
                    />
                </Section>
                <Section title="Rules" note="The first that matches decides">
                    {rules.map((rule, index) => (
                        <div key={index} className="inline wrap">
                            <span className="muted">{index + 1}.</span>
                            {describe(rule)}
                            <Scopes scopes={rule.scopes} />
                        </div>
                    ))}
                </Section>
            </Columns>
        </Card>
    );
}

function describe({ conditions, room, roomClaim }: IdentityRule): string {
    const who = conditions.map(({ claim, value }) => `${claim} has “${value}”`).join(" and ");
    const where = room || (roomClaim ? `the room of the claim ${roomClaim}` : "all rooms");
    return `${who ? `If ${who}` : "Every token"}, in ${where}:`;
}

// The form that adds or changes an identity provider.

import { create, toJsonString } from "@bufbuild/protobuf";
import {
    ClaimConditionSchema,
    type IdentityProvider,
    IdentityProviderSchema,
    type IdentityRule,
    IdentityRuleSchema,
} from "conclave-client/api";
import { ArrowUp, Pencil, Plus, Trash2, X } from "lucide-react";
import { useState } from "react";

import { address, piped, raw, shortName } from "../../data";
import { ABSENT, Badge, Button, Checkbox, Columns, Edit, Section, Select, TextArea, TextField } from "../../ui";
import { ROLES, binder, linesOf, projectCli, projectName } from "./grants";

const NEW_RULE = create(IdentityRuleSchema, { conditions: [{ claim: "groups" }], scopes: ["admin"] });
const NEW_PROVIDER = create(IdentityProviderSchema, { participantClaim: "email", rules: [NEW_RULE] });
const RARE_FIELDS = [
    ["participantPrefix", "Prefix of names", "Automatic; - for none"],
    ["audienceClaim", "Claim with the audience", "aud"],
    ["emailVerifiedClaim", "Claim that verifies the address", "email_verified"],
    ["signInScope", "OAuth scopes", "openid profile email"],
    ["tokenOrigin", "Origin of the token endpoint", "The issuer's"],
    ["jwksUri", "URL of the public keys", "From the discovery document"],
] as const;

export async function readProvider(id: string): Promise<IdentityProvider | undefined> {
    const { identityProviders } = await raw.listIdentityProviders({ parent: projectName() });
    return identityProviders.find(({ name }) => shortName(name) === id);
}

function draftOf(provider: IdentityProvider = NEW_PROVIDER): IdentityProvider {
    return { ...provider, name: shortName(provider.name), etag: "" };
}

function settingsOf(draft: IdentityProvider): IdentityProvider {
    const rules = draft.rules.map((rule) => ({ ...rule, scopes: rule.scopes.flatMap(linesOf) }));
    return { ...draft, name: "", audience: draft.audience || draft.clientId, rules };
}

async function put(draft: IdentityProvider, etag: string): Promise<void> {
    if (etag === ABSENT && (await readProvider(draft.name)))
        throw new Error(`the provider ${draft.name} exists: edit it, or choose another id`);
    const name = `${projectName()}/identityProviders/${draft.name}`;
    await raw.putIdentityProvider({ name, identityProvider: settingsOf(draft), etag });
}

export function PutProvider({ present }: { present?: IdentityProvider }) {
    const [showsAll, setShowsAll] = useState(false);
    return (
        <Edit
            wide
            {...(present ? { label: "Edit", icon: Pencil } : { label: "Add provider", icon: Plus, variant: "primary" })}
            scope="operator"
            done="Provider saved"
            record={present}
            read={present && (() => readProvider(shortName(present.name)))}
            draftOf={draftOf}
            save={({ seen, draft }) => put(draft, seen?.etag ?? ABSENT)}
            command={({ draft }) =>
                piped(
                    toJsonString(IdentityProviderSchema, settingsOf(draft), { useProtoFieldName: true }),
                    projectCli("providers put", draft.name, "--file=-"),
                )
            }
        >
            {({ draft, bind }) => (
                <>
                    <Columns>
                        <TextField
                            label="Id"
                            required
                            disabled={Boolean(present)}
                            placeholder="login"
                            {...bind("name")}
                        />
                        <TextField
                            label="Issuer"
                            required
                            placeholder="https://login.example.com"
                            {...bind("issuer")}
                        />
                    </Columns>
                    <Columns>
                        <TextField
                            label="Client id"
                            hint={`For signing in here. Redirect address: ${address}/console/callback`}
                            {...bind("clientId")}
                        />
                        <TextField label="Name on the sign-in button" {...bind("displayName")} />
                    </Columns>
                    <Columns>
                        <TextField label="Audience" placeholder={draft.clientId} {...bind("audience")} />
                        <TextField label="Claim with the name" placeholder="sub" {...bind("participantClaim")} />
                    </Columns>
                    <Checkbox label="Show all settings" value={showsAll} onChange={setShowsAll} />
                    {showsAll &&
                        RARE_FIELDS.map(([key, label, placeholder]) => (
                            <TextField key={key} label={label} placeholder={placeholder} {...bind(key)} />
                        ))}
                    {showsAll && <TextArea label="Public keys as JSON" mono {...bind("jwks")} />}
                    <Rules {...bind("rules")} />
                </>
            )}
        </Edit>
    );
}

function Rules({ value: rules, onChange }: { value: IdentityRule[]; onChange(rules: IdentityRule[]): void }) {
    const buttons = (index: number) => (
        <>
            <Button
                variant="quiet"
                small
                icon={ArrowUp}
                label="Move rule up"
                disabled={index === 0}
                onClick={() => onChange(rules.toSpliced(index - 1, 2, rules[index]!, rules[index - 1]!))}
            />
            <Button
                variant="quiet"
                small
                icon={Trash2}
                label="Remove rule"
                disabled={rules.length === 1}
                onClick={() => onChange(rules.toSpliced(index, 1))}
            />
        </>
    );
    return (
        <>
            {rules.map((rule, index) => (
                <Section
                    key={index}
                    title={`Rule ${index + 1}`}
                    note={rule.conditions.length === 0 && "Matches every token"}
                    actions={buttons(index)}
                >
                    <Rule rule={rule} onChange={(changed) => onChange(rules.with(index, changed))} />
                </Section>
            ))}
            <div>
                <Button small icon={Plus} onClick={() => onChange([...rules, NEW_RULE])}>
                    Add rule
                </Button>
            </div>
        </>
    );
}

function Rule({ rule, onChange }: { rule: IdentityRule; onChange(rule: IdentityRule): void }) {
    const bind = binder(rule, onChange);
    const { value: conditions, onChange: setConditions } = bind("conditions");
    return (
        <>
            {conditions.map((condition, index) => {
                const bindCondition = binder(condition, (changed) => setConditions(conditions.with(index, changed)));
                return (
                    <div key={index} className="inline">
                        <Badge>{index === 0 ? "If" : "and"}</Badge>
                        <TextField bare required label="Claim" placeholder="claim" {...bindCondition("claim")} />
                        <Badge>has</Badge>
                        <TextField bare required label="Value" placeholder="value" {...bindCondition("value")} />
                        <Button
                            variant="quiet"
                            small
                            icon={X}
                            label="Remove condition"
                            onClick={() => setConditions(conditions.toSpliced(index, 1))}
                        />
                    </div>
                );
            })}
            <div>
                <Button
                    variant="link"
                    icon={Plus}
                    onClick={() => setConditions([...conditions, create(ClaimConditionSchema)])}
                >
                    Add condition
                </Button>
            </div>
            <TextArea
                label="Scopes"
                mono
                rows={2}
                hint="One on each line. A rule can also grant project or operator."
                value={rule.scopes.join("\n")}
                onChange={(text) => onChange({ ...rule, scopes: text.split("\n") })}
            />
            <Columns>
                <Select label="Role" options={ROLES} {...bind("role")} />
                <TextField label="Room" placeholder="All rooms" {...bind("room")} />
                <TextField label="Or the room in this claim" {...bind("roomClaim")} />
            </Columns>
        </>
    );
}

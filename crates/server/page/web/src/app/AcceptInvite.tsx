// Exchanges an invite for its room key. An invite works once, so that takes a click, and the key is shown.

import { connect } from "conclave-client";
import { type ReactNode, useState } from "react";

import { type UnredeemedInvite, address, shortName, signIn } from "../data";
import { Button, Code, ErrorNote, Link, isSecondClick, useWrite } from "../ui";
import { Logo } from "./Logo";

/** The start of a team's invites. Redeemed here, one would be used up without making its guest a member. */
const TEAM_INVITE = "mc_inv_";

export default function AcceptInvite({
    refusal: { invite, guest },
    onBack,
    onDone,
}: {
    refusal: UnredeemedInvite;
    onBack(): void;
    onDone?: () => void;
}): ReactNode {
    const [key, setKey] = useState("");
    const [error, setError] = useState<unknown>();
    const [requestId] = useState(() => crypto.getRandomValues(new Uint32Array(4)).join("-"));
    const accepting = useWrite(setError);
    const entering = useWrite(setError);
    const accept = async () => {
        setError(undefined);
        const { raw } = connect({ address, token: invite });
        setKey((await raw.redeemInvite({ parent: guest.room, invite, requestId })).key);
    };
    const back = <Button onClick={onBack}>Use another credential</Button>;
    if (invite.startsWith(TEAM_INVITE))
        return (
            <div className="sign-in">
                <Logo />
                <h1>This invites an agent to a team</h1>
                <div>
                    You accept it where your editor runs. <Link to={`${address}/join/${invite}`}>See the steps</Link>.
                </div>
                {back}
            </div>
        );
    return (
        <div className="sign-in">
            <Logo />
            <h1>{key ? "Keep your key" : `You are invited to ${shortName(guest.room)}`}</h1>
            <div>
                {key
                    ? "Copy it now: it is not shown again. It signs you in once you have closed your tabs."
                    : `You join as ${guest.participant}. The invite works once.`}
            </div>
            {key && <Code code={key} />}
            <ErrorNote error={error} />
            {key ? (
                <Button
                    key="enter"
                    autoFocus
                    variant="primary"
                    onClick={(event) => isSecondClick(event) || entering.run(() => signIn({ token: key }).then(onDone))}
                >
                    Open the room
                </Button>
            ) : (
                <>
                    <Button autoFocus variant="primary" onClick={() => accepting.run(accept)}>
                        Accept the invite
                    </Button>
                    {back}
                </>
            )}
        </div>
    );
}

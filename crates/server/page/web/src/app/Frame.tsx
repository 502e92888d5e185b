// The frame around all screens of a person who is signed in.

import { Eye, Menu as MenuIcon, Search, X } from "lucide-react";
import { useEffect, useState } from "react";

import { AsideContext, displayName, project, refusal, useSegments, viewAs, viewedToken } from "../data";
import { useStore } from "../data/store";
import { Banner, Button, classes, describeError } from "../ui";
import { Boundary } from "./Boundary";
import { Logo } from "./Logo";
import { Palette } from "./Palette";
import { Routes } from "./Routes";
import { Sidebar } from "./Sidebar";
import { SignInDialog } from "./SignIn";

export function Frame() {
    const segments = useSegments();
    const [isSearching, setSearching] = useState(false);
    const [isMenuOpen, setMenuOpen] = useState(false);
    useEffect(() => setMenuOpen(false), [segments.join("/")]);
    useEffect(() => {
        const toggle = (event: KeyboardEvent) => {
            if (event.key !== "k" || !(event.ctrlKey || event.metaKey)) return;
            event.preventDefault();
            setSearching((isOpen) => !isOpen);
        };
        addEventListener("keydown", toggle, true);
        return () => removeEventListener("keydown", toggle, true);
    }, []);
    return (
        <div className={classes("frame", isMenuOpen && "menu-open")}>
            <Button className="skip" onClick={() => document.querySelector<HTMLElement>(".page-body")?.focus()}>
                Skip to the content
            </Button>
            <header className="phone-bar">
                <Logo />
                <b className="grow clip">{project}</b>
                <Button variant="quiet" icon={Search} label="Go to" onClick={() => setSearching(true)} />
                <Button
                    variant="quiet"
                    icon={isMenuOpen ? X : MenuIcon}
                    label="Menu"
                    aria-expanded={isMenuOpen}
                    onClick={() => setMenuOpen(!isMenuOpen)}
                />
            </header>
            <AsideContext value>
                <Sidebar onSearch={() => setSearching(true)} />
            </AsideContext>
            <div className="frame-screen">
                <CredentialNotice />
                <Boundary key={segments.slice(0, segments[0] === "p" ? 4 : 1).join("/")}>
                    <Routes />
                </Boundary>
            </div>
            {isSearching && <Palette onClose={() => setSearching(false)} />}
        </div>
    );
}

/** The screen stays below the notice, so that a new sign-in loses no draft. */
function CredentialNotice() {
    const error = useStore(refusal);
    const [isSigningIn, setSigningIn] = useState(false);
    if (viewedToken()) {
        const back = (
            <Button small onClick={() => viewAs(undefined)}>
                Back to your own view
            </Button>
        );
        return (
            <Banner tone="warn" icon={Eye} title={`Viewing as ${displayName()}.`} actions={back}>
                Changes in this tab carry that name.
            </Banner>
        );
    }
    const again = (
        <Button small onClick={() => setSigningIn(true)}>
            Sign in again
        </Button>
    );
    return (
        <>
            {error && (
                <Banner tone="bad" title="Your sign-in has ended." actions={again}>
                    {describeError(error)}
                </Banner>
            )}
            {isSigningIn && <SignInDialog onClose={() => setSigningIn(false)} />}
        </>
    );
}

export function Logo() {
    return (
        <svg className="logo" viewBox="0 0 32 32" fill="#fff" aria-hidden>
            <rect width="32" height="32" rx="8" fill="#3b5bdb" />
            <circle cx="16" cy="16" r="8" fill="none" stroke="#fff" strokeWidth="2.5" />
            <circle cx="16" cy="8" r="3.6" />
            <circle cx="9.1" cy="20" r="3.6" />
            <circle cx="22.9" cy="20" r="3.6" />
        </svg>
    );
}

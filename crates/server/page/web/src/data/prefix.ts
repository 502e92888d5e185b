/** The path that a proxy puts before the gateway's paths, without a final slash. */
export const prefix = location.pathname.replace(/\/console(\/.*)?$|\/(index\.html)?$/, "");
/** The gateway's URL, without a final slash. */
export const address = location.origin + prefix;
/** The path of the console, without a final slash. */
export const root = `${prefix}/console`;

import { Internal, Unimplemented } from "conclave-client";
import * as api from "conclave-client/api";

import { equal } from "./support.mjs";

export default {
    async "raw has every method, and the gateway answers each read"({ raw }) {
        const services = Object.values(api).filter(({ kind }) => kind === "service");
        const names = services.flatMap(({ methods }) => methods.map(({ localName }) => localName));
        equal([...Object.keys(raw), "connect"].sort(), names.sort());
        for (const name of names.filter((name) => /^(get|list|read|sign)/.test(name))) {
            // Most methods refuse an empty request, which is an answer too.
            await raw[name]({}).catch((cause) => {
                if (!cause.reason || cause instanceof Unimplemented || cause instanceof Internal)
                    throw new Error(`${name}: ${cause}`);
            });
        }
    },
};

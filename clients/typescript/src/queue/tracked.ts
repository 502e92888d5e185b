// A promise that knows when it has lost all its races. JavaScript has no cancellation that would tell it.
//
// `Promise.race` and `Promise.any` pass the same resolving function to the `then` of each member.
// Once one member has called that function, the other members have lost.
// `await` calls no `then`, and only reads `constructor`. The combinators read that too, just before they call `then`.
// Every other listener counts as waiting, also a race that an untracked promise has won.

type Handler<In, Out> = ((value: In) => Out | PromiseLike<Out>) | null | undefined;

/** The resolving functions that a tracked promise has called. Further calls have no effect. */
const spent = new WeakSet<object>();

export class Tracked<T> extends Promise<T> {
    /** For each listener, a function that returns true once it needs no result. */
    #listeners: (() => boolean)[] = [];
    #awaits = 0;
    #isJustRead = false;
    #isUnobserved = false;
    #onRevival: () => void;

    static {
        // With `Promise` as the constructor, `await` and the combinators use this promise itself, and no wrapper.
        Object.defineProperty(this.prototype, "constructor", {
            get(this: object) {
                if (#awaits in this) (this as Tracked<unknown>).#noteRead();
                return Promise;
            },
        });
    }

    /** `onRevival` is called when a promise that may have been abandoned gets another listener. */
    constructor(source: Promise<T>, onRevival: () => void) {
        super((resolve, reject) => void source.then(resolve, reject));
        this.#onRevival = onRevival;
    }

    /** True if the promise has listeners, and none of them needs its result. */
    get isAbandoned(): boolean {
        return this.#awaits === 0 && this.#listeners.length > 0 && this.#listeners.every((isDone) => isDone());
    }

    /** A wait may fail before the handler awaits it. That must not end the process as an unhandled rejection. */
    handled(): this {
        void this.#unobservedThen(undefined, () => {});
        return this;
    }

    override then<A = T, B = never>(onValue?: Handler<T, A>, onError?: Handler<unknown, B>): Promise<A | B> {
        const handlers = [onValue, onError].filter((handler) => typeof handler === "function");
        const onlyResolves = handlers.every(isResolvingFunction);
        if (this.#isJustRead && onlyResolves && handlers.length === 2) this.#awaits--;
        this.#isJustRead = false;
        const hasLost = () => onlyResolves && handlers.some((handler) => spent.has(handler));
        const isDone = () => (derived.#hasListeners ? derived.isAbandoned : hasLost());
        const observed = <In, Out>(handler: Handler<In, Out>): Handler<In, Out> => {
            if (typeof handler !== "function") return undefined;
            return (value) => {
                if (onlyResolves) spent.add(handler);
                const next = handler(value);
                if (!(next instanceof Tracked)) return next;
                next.#listen(isDone);
                return next.#unobservedThen<Out, never>();
            };
        };
        const source = this.#unobservedThen(observed(onValue), observed(onError));
        const derived: Tracked<A | B> = new Tracked(source, this.#onRevival);
        this.#listen(isDone);
        return derived;
    }

    /** The built-in method would look like a combinator. */
    override finally(action?: (() => unknown) | null): Promise<T> {
        const act = async () => action?.();
        return this.then(
            (value) => act().then(() => value),
            (error) => act().then(() => Promise.reject(error)),
        );
    }

    get #hasListeners(): boolean {
        return this.#awaits > 0 || this.#listeners.length > 0;
    }

    #listen(isDone: () => boolean): void {
        if (this.#listeners.push(isDone) > 1) this.#onRevival();
    }

    #noteRead(): void {
        if (this.#isUnobserved) return;
        this.#awaits++;
        this.#isJustRead = true;
        queueMicrotask(() => (this.#isJustRead = false));
        if (this.#listeners.length > 0) this.#onRevival();
    }

    #unobservedThen<A = T, B = never>(onValue?: Handler<T, A>, onError?: Handler<unknown, B>): Promise<A | B> {
        this.#isUnobserved = true;
        const derived = super.then(onValue, onError);
        this.#isUnobserved = false;
        return derived;
    }
}

/** Tells the functions that settle a promise from a program's own, which two promises may share and both need. */
function isResolvingFunction(handler: { name: string }): boolean {
    return handler.name === "" && /\{\s*\[native code]\s*}$/.test(Function.prototype.toString.call(handler));
}

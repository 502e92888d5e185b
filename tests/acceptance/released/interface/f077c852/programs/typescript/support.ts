import { randomUUID } from "node:crypto";

export function newName(): string {
    return `ts-${randomUUID().slice(0, 8)}`;
}

export async function all<T>(source: AsyncIterable<T>): Promise<T[]> {
    const values: T[] = [];
    for await (const value of source) values.push(value);
    return values;
}

export async function first<T>(source: AsyncIterable<T>, isWanted: (value: T) => boolean = () => true): Promise<T> {
    for await (const value of source) if (isWanted(value)) return value;
    throw new Error("the stream has ended");
}

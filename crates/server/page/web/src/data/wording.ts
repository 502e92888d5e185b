// Turns the API's messages, which speak of requests, into the words of the forms.

const REWORDINGS: [RegExp, string | ((...parts: string[]) => string)][] = [
    // The library ends some messages with the option or variable to check, which the console does not have.
    [/[:;.] [^:;.]*CONCLAVE_(TOKEN|ADDRESS).*/, ""],
    [/^.*\betag\b.*\bread (it|the record) again.*/, "this has changed meanwhile, so nothing was done"],
    [/^(the room has secrets, .*?): .*/, "$1. Include them, which needs the scope secrets, or leave them out"],
    // The place of a write in a commit, and of an item in a request.
    [/^writes\[\d+\](\.\w+)?(: |\.)/, ""],
    [/^(\w+\[\d+\]\.|(settings|source)\.)+(?=\w+:? )/, ""],
    // A person types only the last part of a resource's name.
    [/^name:? must be rooms\/\{room\}\/\S+, with an id of/, "the name must have"],
    [/^name:? must be rooms\/\{room\}\/\S+\/\{(\w+)\}$/, "the $1 is not valid"],
    [/^[a-z]+(_[a-z]+)+(?=:? (must|is|has|needs) )/, (field) => field.replaceAll("_", " ")],
];

export function reworded(message: string): string {
    return REWORDINGS.reduce((text, [pattern, words]) => text.replace(pattern, words as string), message);
}

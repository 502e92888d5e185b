// The graph's geometry. Nodes stand on a grid, so a new agent or message moves no other agent.

export interface Box {
    x: number;
    y: number;
    width: number;
    height: number;
}
export interface Point {
    x: number;
    y: number;
}
export type Grid = typeof CARDS;

/** `first` lists the cells that agents fill first: the top centre, and then the row below. Cell 0 is for a person. */
export const CARDS = { columns: 3, width: 214, height: 84, gap: 76, first: [1, 3, 4, 5, 2] };
export const CHIPS = { columns: 5, width: 124, height: 32, gap: 28, first: [2, 5, 6, 7, 8, 9, 1, 3, 4] };
const MARGIN = { x: 24, y: 16 };
const MIN_GAP = 34;

/** Gives each new name the first free cell, and frees the cells of names that have gone. */
export function assignCells(cells: Map<string, number>, names: string[], grid: Grid): void {
    for (const name of cells.keys()) if (!names.includes(name)) cells.delete(name);
    const taken = new Set(cells.values());
    const free = names.map((_, index) => grid.first[index] ?? index + 1).filter((cell) => !taken.has(cell));
    for (const name of names) if (!cells.has(name)) cells.set(name, free.shift()!);
}

/** Returns a cell's box. `x` and `y` are its centre. */
export function boxOf(cell: number, grid: Grid, canvasWidth: number): Box {
    const { columns, height, gap } = grid;
    const inner = canvasWidth - 2 * MARGIN.x;
    const width = Math.min(Math.max(grid.width, (0.8 * inner) / columns), (inner + MIN_GAP) / columns - MIN_GAP);
    const x = MARGIN.x + width / 2 + ((cell % columns) * (inner - width)) / (columns - 1);
    return { x, y: MARGIN.y + height / 2 + Math.floor(cell / columns) * (height + gap), width, height };
}

/** Returns the line between two boxes, and a place for its label that no obstacle covers. */
export function connect(one: Box, other: Box, obstacles: Box[]): { path: string; label?: Point } {
    const [a, b] = [one, other].sort((a, b) => a.y - b.y || a.x - b.x) as [Box, Box];
    const points = controlPoints(a, b, obstacles);
    const along = (t: number, axis: 0 | 1) =>
        points.reduce((sum, point, n) => sum + point[axis] * (n % 3 ? 3 : 1) * t ** n * (1 - t) ** (3 - n), 0);
    const isFree = ({ x, y }: Point) =>
        obstacles.every((box) => Math.abs(x - box.x) > box.width / 2 + 14 || Math.abs(y - box.y) > box.height / 2 + 8);
    const label = [0.5, 0.65, 0.35, 0.8, 0.2].map((t) => ({ x: along(t, 0), y: along(t, 1) })).find(isFree);
    return { path: `M${points[0]}C${points.slice(1).join(" ")}`, label };
}

function controlPoints(a: Box, b: Box, obstacles: Box[]): [number, number][] {
    const bottom = a.y + a.height / 2;
    const top = b.y - b.height / 2;
    if (a.y < b.y) {
        const x = a.x + (Math.sign(b.x - a.x) * a.width) / 5;
        const bend = 0.75 * (top - bottom);
        return [
            [x, bottom],
            [x, bottom + bend],
            [b.x, top - bend],
            [b.x, top],
        ];
    }
    if (obstacles.some(({ x, y }) => y === a.y && x > a.x && x < b.x)) {
        const below = a.y + Math.max(a.height, b.height) / 2 + 19;
        return [
            [a.x, bottom],
            [a.x, below],
            [b.x, below],
            [b.x, top + b.height],
        ];
    }
    const [left, right] = [a.x + a.width / 2, b.x - b.width / 2];
    return [
        [left, a.y],
        [left, a.y],
        [right, a.y],
        [right, a.y],
    ];
}

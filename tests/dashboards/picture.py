"""Draws the JSON of a Grafana dashboard as SVG. Knows the panel types `row`, `stat` and `timeseries`."""

import math
from collections.abc import Callable
from dataclasses import dataclass
from html import escape
from typing import Any

# Sizes in pixels. Grafana's grid has 24 columns.
COLUMN, ROW, GAP, HEADER = 50, 27, 4, 44
LEGEND_LINE, LEGEND_LETTER = 14, 6.2
PAGE, PANEL, GRID, TEXT, FAINT = "#111217", "#1b1e24", "#30333b", "#d8d9e3", "#9b9ead"
LINES = ["#73bf69", "#f2cc0c", "#5794f2", "#ff780a", "#f2495c", "#b877d9", "#6ed0e0", "#fa9fc4", "#c0c0c0", "#b08850"]
THRESHOLDS = {"green": "#73bf69", "red": "#f2495c"}

Json = dict[str, Any]


@dataclass
class Series:
    """The labels of a series, and its value at each second that has one."""

    labels: dict[str, str]
    points: dict[int, float]


@dataclass
class Box:
    x: float
    y: float
    width: float
    height: float


Query = Callable[[str], list[Series]]


def text(x: float, y: float, words: str, size: int = 11, colour: str = FAINT, anchor: str = "start") -> str:
    place = f'x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}"'
    return f'<text {place} font-size="{size}" fill="{colour}">{escape(words)}</text>'


def rectangle(box: Box, colour: str) -> str:
    size = f'width="{box.width:.0f}" height="{box.height:.0f}"'
    return f'<rect x="{box.x:.0f}" y="{box.y:.0f}" {size} rx="2" fill="{colour}"/>'


def with_unit(value: float, unit: str) -> str:
    """Formats a value in one of Grafana's units."""
    if unit in ("percent", "percentunit"):
        return f"{value * (100 if unit == 'percentunit' else 1):.3g}%"
    if unit == "s":
        return f"{value * 1000:.3g} ms" if 0 < value < 1 else f"{value:.3g} s"
    suffix = {"short": "", "cps": "/s", "ops": "/s", "bytes": "B", "Bps": "B/s"}[unit]
    power = min(3, int(math.log10(max(value, 1) * 1.001)) // 3)
    space = " " if suffix.startswith("B") else ""
    return f"{value / 1000**power:.3g}{space}{['', 'k', 'M', 'G'][power]}{suffix}"


def axis_values(highest: float) -> list[float]:
    """Returns at most five round values, from 0 to at least `highest`."""
    if highest <= 0:
        return [0, 1]
    magnitude = 10.0 ** math.floor(math.log10(highest / 4))
    step = next(factor * magnitude for factor in (1, 2, 5, 10) if 4 * factor * magnitude >= highest)
    return [step * index for index in range(math.ceil(highest / step) + 1)]


def draw_stat(panel: Json, box: Box, query: Query) -> list[str]:
    defaults = panel["fieldConfig"]["defaults"]
    points = query(panel["targets"][0]["expr"])[0].points
    value, colour = points[max(points)], TEXT
    for step in defaults.get("thresholds", {}).get("steps", []):
        if step["value"] is None or value >= step["value"]:
            colour = THRESHOLDS[step["color"]]
    return [
        text(box.x + box.width / 2, box.y + box.height - 24, with_unit(value, defaults["unit"]), 34, colour, "middle")
    ]


def draw_legend(names: list[str], box: Box) -> tuple[list[str], float]:
    """Returns the legend at the bottom of a panel, and the legend's height."""
    places, x, line = [], 0.0, 0
    for name in names:
        width = 26 + LEGEND_LETTER * len(name)
        if x + width > box.width - 10:
            x, line = 0, line + 1
        places.append((x, line))
        x += width
    height = (line + 1) * LEGEND_LINE
    parts = []
    for index, (name, (x, line)) in enumerate(zip(names, places, strict=True)):
        left, y = box.x + 10 + x, box.y + box.height - height + line * LEGEND_LINE + 6
        parts += [rectangle(Box(left, y - 5, 12, 3), LINES[index % len(LINES)]), text(left + 16, y, name)]
    return parts, height


def draw_line(series: Series, plot: Box, seconds: int, top: float, colour: str) -> str:
    """Draws a series, with a gap wherever it has no value."""
    steps = []
    for second, value in series.points.items():
        x, y = plot.x + plot.width * second / seconds, plot.y + plot.height * (1 - value / top)
        steps.append(f"{'L' if second - 1 in series.points else 'M'}{x:.0f} {y:.1f}")
    return f'<path d="{"".join(steps)}" fill="none" stroke="{colour}" stroke-width="1.5" stroke-linejoin="round"/>'


def draw_timeseries(panel: Json, box: Box, query: Query, seconds: int) -> list[str]:
    names, lines = [], []
    for target in panel["targets"]:
        for series in query(target["expr"]):
            name = target["legendFormat"]
            for label, content in series.labels.items():
                name = name.replace("{{" + label + "}}", content)
            names.append(name)
            lines.append(series)
    parts, legend_height = draw_legend(names, box)
    plot = Box(box.x + 68, box.y + 38, box.width - 84, box.height - 64 - legend_height)
    values = axis_values(max(max(series.points.values()) for series in lines))
    for value in values:
        y = plot.y + plot.height * (1 - value / values[-1])
        label = with_unit(value, panel["fieldConfig"]["defaults"]["unit"])
        parts += [rectangle(Box(plot.x, y, plot.width, 1), GRID), text(plot.x - 6, y + 4, label, anchor="end")]
    for quarter in range(5):
        x = plot.x + plot.width * quarter / 4
        parts.append(text(x, plot.y + plot.height + 14, f"{seconds * quarter // 4} s", 10, anchor="middle"))
    for index, series in enumerate(lines):
        parts.append(draw_line(series, plot, seconds, values[-1], LINES[index % len(LINES)]))
    return parts


def draw_panel(panel: Json, query: Query, seconds: int) -> list[str]:
    grid = panel["gridPos"]
    box = Box(2 * GAP + grid["x"] * COLUMN, HEADER + grid["y"] * ROW, grid["w"] * COLUMN - GAP, grid["h"] * ROW - GAP)
    if panel["type"] == "row":
        return [text(box.x + 2, box.y + 17, panel["title"], 15, TEXT)]
    frame = [rectangle(box, PANEL), text(box.x + 10, box.y + 20, panel["title"], 13, TEXT)]
    if panel["type"] == "stat":
        return frame + draw_stat(panel, box, query)
    if panel["type"] == "timeseries":
        return frame + draw_timeseries(panel, box, query, seconds)
    raise ValueError(f"the panel {panel['title']} has the type {panel['type']}, which this script cannot draw")


def draw_dashboard(dashboard: Json, query: Query, seconds: int) -> str:
    """Returns the SVG of a dashboard whose queries `query` answers for a span of `seconds`."""
    rows = max(panel["gridPos"]["y"] + panel["gridPos"]["h"] for panel in dashboard["panels"])
    width, height = 24 * COLUMN + 3 * GAP, HEADER + rows * ROW + GAP
    size = f'width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="Helvetica, Arial, sans-serif">']
    parts += [rectangle(Box(0, 0, width, height), PAGE), text(10, 29, dashboard["title"], 20, TEXT)]
    for panel in dashboard["panels"]:
        parts += draw_panel(panel, query, seconds)
    return "\n".join([*parts, "</svg>\n"])

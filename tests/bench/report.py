"""The output of the benchmarks: tables with a column for each side, their ratio and Keel's goal, and a page of plots."""

import html
import math
import statistics
from fractions import Fraction

LABEL_WIDTH = 58
# The size of a plot, and the edges of the area for its data.
WIDTH, HEIGHT, LEFT, RIGHT, TOP, BOTTOM = 520, 250, 62, 510, 18, 222
STYLE = """body { font: 15px system-ui, sans-serif; margin: 2em; color: #222; background: #fff }
figure { display: inline-block; margin: 0 2em 1.5em 0; width: 520px; max-width: 100% } figcaption { font-weight: 600 }
text { font-size: 11px; fill: #444; text-anchor: middle } text.tick { text-anchor: end } line { stroke: #ddd }
.side0 { color: #0b6bcb } .side1 { color: #c75b00 } rect, circle { fill: currentColor }
polyline { fill: none; stroke: currentColor; stroke-width: 2 }"""


def format_number(number):
    if math.isnan(number):
        return "-"
    return f"{number:,.0f}" if abs(number) >= 100 else f"{number:.3g}"


def print_heading(title, sides):
    names = "".join(f"{side.name[:13]:>14}" for side in sides)
    print(f"\n{title:{LABEL_WIDTH}}{names}{'ratio' if len(sides) > 1 else '':>9}  goal", flush=True)


def print_row(label, values, goal=""):
    """`goal` is like "<= 1.5" for the first value, or like "ratio >= 4" or "ratio <= 1/8" for its ratio to the second.
    Returns whether the goal was missed."""
    ratio = values[0] / values[1] if len(values) > 1 and values[1] else None
    judged = ratio if goal.startswith("ratio") else values[0]
    if goal and judged is not None and not math.isnan(judged):
        sign, limit = goal.split()[-2:]
        is_met = judged >= Fraction(limit) if sign == ">=" else judged <= Fraction(limit)
        goal += ": met" if is_met else ": MISSED"
    cells = "".join(f"{format_number(value):>14}" for value in values)
    print(f"{label:{LABEL_WIDTH}}{cells}{'' if ratio is None else format_number(ratio):>9}  {goal}".rstrip(), flush=True)
    return goal.endswith("MISSED")


def medians(results, name, scale=1):
    """`results` has a list of measurements for each side."""
    return [scale * statistics.median(getattr(result, name) for result in each) for each in results]


def divide(numerators, denominators):
    return [a / b for a, b in zip(numerators, denominators)]


def round_up(value):
    """Returns a round number for the top of an axis with four steps."""
    unit = 10 ** math.floor(math.log10(value))
    return unit * next(factor for factor in (1.2, 1.6, 2, 3, 4, 6, 8, 10, 12) if factor * unit >= value)


def draw_plot(points, as_lines):
    """Returns SVG. `points` maps each label of the x axis to a value for each side; NaN is a missing value."""
    top = round_up(max((value for values in points.values() for value in values if value > 0), default=1))
    step = (RIGHT - LEFT) / len(points)

    def y_of(value):
        return round(BOTTOM - (BOTTOM - TOP) * value / top, 1)

    parts = [f'<line x1="{LEFT}" x2="{RIGHT}" y1="{y_of(tick)}" y2="{y_of(tick)}"/>'
             f'<text class="tick" x="{LEFT - 6}" y="{y_of(tick) + 4}">{format_number(tick)}</text>'
             for tick in (top * quarter / 4 for quarter in range(5))]
    centres = [round(LEFT + step * (number + 0.5), 1) for number in range(len(points))]
    parts += [f'<text x="{x}" y="{BOTTOM + 17}">{html.escape(label)}</text>'
              for x, label in list(zip(centres, points))[::math.ceil(len(points) / 8)]]
    sides = list(zip(*points.values()))
    for number, values in enumerate(sides):
        known = [(x, y_of(value), format_number(value)) for x, value in zip(centres, values) if not math.isnan(value)]
        if as_lines:
            marks = ['<polyline points="' + " ".join(f"{x},{y}" for x, y, _ in known) + '"/>']
            marks += [f'<circle cx="{x}" cy="{y}" r="2.5"><title>{text}</title></circle>' for x, y, text in known]
        else:
            width = min(48, 0.9 * step / len(sides))
            shift = width * (number - len(sides) / 2)
            marks = [f'<rect x="{x + shift:.1f}" y="{y}" width="{width - 2:.1f}" height="{BOTTOM - y:.1f}"/>'
                     f'<text x="{x + shift + width / 2 - 1:.1f}" y="{y - 4}">{text}</text>' for x, y, text in known]
        parts.append(f'<g class="side{number}">{"".join(marks)}</g>')
    return f'<svg viewBox="0 0 {WIDTH} {HEIGHT}" role="img">{"".join(parts)}</svg>'


class Page:
    """One HTML file with plots, which needs no other file. It is saved after each addition, so it survives an interruption."""

    def __init__(self, path, title, names):
        self.path = path
        self.legend = " ".join(f'<span class="side{number}">■ {html.escape(name)}</span>' for number, name in enumerate(names))
        self.parts = [f'<!doctype html><html lang="en"><meta charset="utf-8"><title>{title}</title><style>{STYLE}</style><h1>{title}</h1>']

    def add(self, markup):
        self.parts.append(markup)
        self.path.write_text("\n".join(self.parts) + "\n", encoding="utf-8")

    def add_text(self, text, tag="p"):
        self.add(f"<{tag}>{html.escape(text)}</{tag}>")

    def add_plot(self, title, points, as_lines=False):
        self.add(f"<figure><figcaption>{html.escape(title)}</figcaption>{self.legend}{draw_plot(points, as_lines)}</figure>")

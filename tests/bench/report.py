"""The output of the benchmarks: tables with a column for each side, and the ratio of the first side to each of the others."""

import math
import statistics

LABEL_WIDTH = 58
COLUMN_WIDTH = 15


def format_number(number):
    if math.isnan(number):
        return "-"
    return f"{number:,.0f}" if abs(number) >= 100 else f"{number:.3g}"


def print_cells(label, cells):
    print(f"{label:{LABEL_WIDTH}}" + "".join(f" {cell[-(COLUMN_WIDTH - 1):]:>{COLUMN_WIDTH - 1}}" for cell in cells), flush=True)


def print_heading(title, sides):
    print()
    print_cells(title, [side.name for side in sides] + [f"÷ {side.name[-(COLUMN_WIDTH - 3):]}" for side in sides[1:]])


def print_row(label, values):
    ratios = [values[0] / value if value else math.nan for value in values[1:]]
    print_cells(label, map(format_number, [*values, *ratios]))


def medians(results, name, scale=1):
    """`results` has a list of measurements for each side. An empty list gives NaN."""
    return [scale * statistics.median([getattr(result, name) for result in each] or [math.nan]) for each in results]


def divide(numerators, denominators):
    return [a / b for a, b in zip(numerators, denominators)]

"""The tables of the benchmarks: a column for each side, their ratio, and Keel's goal."""

import statistics
from fractions import Fraction

LABEL_WIDTH = 58


def format_number(number):
    return f"{number:,.0f}" if abs(number) >= 100 else f"{number:.3g}"


def print_heading(title, sides):
    names = "".join(f"{side.name[:13]:>14}" for side in sides)
    print(f"\n{title:{LABEL_WIDTH}}{names}{'ratio' if len(sides) > 1 else '':>9}  goal", flush=True)


def print_row(label, values, goal=""):
    """`goal` is like "<= 1.5" for the first value, or like "ratio >= 4" or "ratio <= 1/8" for its ratio to the second."""
    ratio = values[0] / values[1] if len(values) > 1 and values[1] else None
    judged = ratio if goal.startswith("ratio") else values[0]
    if goal and judged is not None:
        sign, limit = goal.split()[-2:]
        is_met = judged >= Fraction(limit) if sign == ">=" else judged <= Fraction(limit)
        goal += ": met" if is_met else ": MISSED"
    cells = "".join(f"{format_number(value):>14}" for value in values)
    print(f"{label:{LABEL_WIDTH}}{cells}{'' if ratio is None else format_number(ratio):>9}  {goal}".rstrip(), flush=True)


def medians(results, name, scale=1):
    """`results` has a list of measurements for each side."""
    return [scale * statistics.median(getattr(result, name) for result in each) for each in results]


def divide(numerators, denominators):
    return [a / b for a, b in zip(numerators, denominators)]

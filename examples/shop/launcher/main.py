"""The command line of ./run shop."""

import argparse
import pathlib
import signal
import sys
import threading

from .drills import DRILLS
from .processes import ROOT, ShopError
from .shop import PORTS, Shop, say

# In a drill, carts and unpaid orders expire soon enough to be seen.
DRILL_FLAGS = {"order": ["--cart_seconds=10", "--pay_seconds=20"]}


def parse(arguments):
    parser = argparse.ArgumentParser(
        prog="./run shop", formatter_class=argparse.RawDescriptionHelpFormatter,
        description="Starts the example shop on this machine, until Ctrl-C. See docs/tutorial/shop.md.",
        epilog="Drills:\n" + "\n".join(f"  {name:11} {drill.__doc__}" for name, drill in DRILLS.items()))
    add = parser.add_argument
    add("--drill", choices=DRILLS, metavar="NAME", help="start an empty shop, run this drill, and stop")
    add("--chaos", dest="drill", action="store_const", const="chaos", help="the same as --drill chaos")
    add("--time", type=int, default=600, metavar="S", help="seconds of chaos (default 600)")
    add("--seed", type=int, default=1, metavar="N", help="selects the order of the faults")
    add("--customers", type=int, default=8, metavar="N", help="simulated customers of a drill (default 8)")
    add("--balancer", choices=("haproxy", "nginx"), default="haproxy")
    add("--balance", choices=("round-robin", "least-connections"), default="round-robin")
    add("--webhook", action="append", default=[], metavar="URL", help="also post alerts to this URL")
    add("--timeout-ms", type=int, default=1200, metavar="MS",
        help="after this time the balancer tries another instance; raise it on a slow machine (default 1200)")
    add("--port", type=int, default=8400, help=f"the first of {PORTS} ports on 127.0.0.1 (default 8400)")
    add("--directory", type=pathlib.Path, help="for logs and data (default build/shop, or build/shop-drill)")
    add("--wipe", action="store_true", help="delete the shop's data first")
    add("--programs", type=pathlib.Path, default=ROOT / "build/bin", help="the folder of the programs (default build/bin)")
    options = parser.parse_args(arguments)
    for name, lowest, highest in (("time", 1, 3000), ("customers", 1, 200), ("timeout_ms", 1000, 600_000),
                                  ("port", 1024, 65536 - PORTS)):
        if not lowest <= getattr(options, name) <= highest:
            parser.error(f"--{name.replace('_', '-')} must be from {lowest} to {highest}")
    for url in options.webhook:
        if not url.startswith(("http://", "https://")):
            parser.error(f"--webhook {url}: the URL must begin with http:// or https://")
    options.programs = options.programs.resolve()
    options.directory = options.directory or ROOT / "build" / ("shop-drill" if options.drill else "shop")
    return options


def main():
    options = parse(sys.argv[1:])
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        shop = Shop(options, DRILL_FLAGS if options.drill else {})
        if options.wipe or options.drill:
            shop.wipe()
        with shop:
            print(shop.describe(), flush=True)
            if options.drill:
                DRILLS[options.drill](shop)
            else:
                say("The shop is open. Kill any process that the operator's page lists. Ctrl-C stops the shop.")
                threading.Event().wait()
    except KeyboardInterrupt:
        say("The shop is closed.")
        return 130 if options.drill else 0
    except (ShopError, OSError) as error:
        print(f"shop: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())

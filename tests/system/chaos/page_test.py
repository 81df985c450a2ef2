"""Opens the report of a short run, and that of a history with an anomaly, in Chromium (report_page.mjs)."""

import argparse
import pathlib
import re
import subprocess
import tempfile

HERE = pathlib.Path(__file__).resolve().parent

from tests.support.browser import browser_command

# A write takes 10,877 ms, and then a read returns the value before it. The texts would run as scripts if they were not escaped.
STALE_READ = """
{:process 0, :type :invoke, :f :write, :value "</script><script>alert(1)</script>", :time 0}
{:process 0, :type :ok, :f :write, :value "</script><script>alert(1)</script>", :time 1000000}
{:process :nemesis, :type :info, :f :start-partition, :value "</script><img src=x onerror=alert(1)>", :time 2000000}
{:process 0, :type :invoke, :f :write, :value 2, :time 3000000}
{:process 0, :type :ok, :f :write, :value 2, :time 10880000000}
{:process 1, :type :invoke, :f :read, :value nil, :time 10900000000}
{:process 1, :type :ok, :f :read, :value "</script><script>alert(1)</script>", :time 10901000000}
"""


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--jepsen", required=True, type=pathlib.Path)
    parser.add_argument("--server", required=True)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="keel-page-") as folder:
        out = pathlib.Path(folder).resolve()
        # Killing every member takes long enough for an outage, however quickly they elect a leader.
        output = subprocess.run([options.jepsen, "--server", options.server, "--once", "--rate", "400", "--seed", "1",
                                 "--faults", "kill-all,partition-leader", "--workload", "register,set", "--out", out],
                                check=True, stdout=subprocess.PIPE, text=True).stdout
        assert f"\nreport: {out}/index.html\nchaos: ops_ok=" in output, output
        lines = [line for line in output.splitlines() if line]
        assert len(lines) == len(set(lines)), f"a line is printed twice:\n{output}"
        for link in re.findall(r'<a href="([^#"]+)"', (out / "index.html").read_text(encoding="utf-8")):
            assert (out / link).is_file(), f"the report links to {link}, which does not exist"
        assert "before they had an effect" not in output, output
        # Even the shortest run accounts for each selected fault.
        faults = ["kill", "pause", "restart", "delay", "loss", "slow-links", "transfer", "partition-halves", "partition-bridge"]
        output = subprocess.run([options.jepsen, "--server", options.server, "--time", "5", "--rate", "100", "--seed", "1",
                                 "--faults", ",".join(faults), "--workload", "register", "--out", out / "short"],
                                check=True, stdout=subprocess.PIPE, text=True).stdout
        missed = re.search(r"^Not tested: (.*)\. The run ended before", output, re.MULTILINE)[1].split(", ")
        assert missed == [fault for fault in faults if f"\n{fault} " not in f"\n{output}"], output
        checked = subprocess.run([options.jepsen.with_name("keel-check"), "--html", out / "anomaly.html", "-"],
                                 input=STALE_READ, text=True, stdout=subprocess.DEVNULL, check=False)
        assert checked.returncode == 1, f"keel-check exited with {checked.returncode}"
        command = browser_command(options.jepsen.resolve().parents[1], HERE / "report_page.mjs")
        subprocess.run([*command, out.as_uri()], check=True)
    print("page: passed")


if __name__ == "__main__":
    main()

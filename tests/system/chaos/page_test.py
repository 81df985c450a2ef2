"""Opens the report of a short run, and that of a history with an anomaly, in Chromium (report_page.mjs)."""

import pathlib
import re
import subprocess

from tests.support.browser import browser_command
from tests.support.settings import program_path
from tests.system.chaos.jepsen import run_jepsen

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


def test_a_browser_shows_a_report_and_an_anomaly(tmp_path):
    # Killing every member takes long enough for an outage, however quickly they elect a leader.
    output = run_jepsen("--once", "--rate", "400", "--faults", "kill-all,partition-leader", "--workload", "register,set",
                        "--out", tmp_path)
    assert f"\nreport: {tmp_path}/index.html\nchaos: ops_ok=" in output
    lines = [line for line in output.splitlines() if line]
    assert len(lines) == len(set(lines)), "a line is printed twice"
    for link in re.findall(r'<a href="([^#"]+)"', (tmp_path / "index.html").read_text(encoding="utf-8")):
        assert (tmp_path / link).is_file(), f"the report links to {link}, which does not exist"
    assert "before they had an effect" not in output
    checked = subprocess.run([program_path("keel-check"), "--html", tmp_path / "anomaly.html", "-"],
                             input=STALE_READ, text=True, stdout=subprocess.DEVNULL, check=False)
    assert checked.returncode == 1
    command = browser_command(pathlib.Path(__file__).with_name("report_page.mjs"))
    subprocess.run([*command, tmp_path.as_uri()], check=True)

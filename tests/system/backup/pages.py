"""Runs the blocks of a page that begin with `# step: NAME`."""

import re
import subprocess

from tests.support.pages import shell_blocks

STEP = re.compile(r"# step: (\w+)\n(.*)", re.DOTALL)


def run_blocks(page, test, expected, environment, directory, between):
    """Runs the page's blocks for the file `test` in order. `between` maps the name of a block to a function that runs before it."""
    found = [STEP.fullmatch(block.script).groups() for block in shell_blocks(page, test)]
    assert [name for name, _ in found] == expected, f"the blocks of {page}"
    for name, text in found:
        between.get(name, lambda: None)()
        result = subprocess.run(["bash", "-euo", "pipefail", "-c", text], env=environment, capture_output=True,
                                cwd=directory, text=True, timeout=180, check=False)
        assert result.returncode == 0, f"{page}, {name}: exit code {result.returncode}\n{result.stdout}{result.stderr}"
        print(f"---- {name}\n{result.stdout}")

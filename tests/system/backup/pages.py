"""Runs the blocks of a page that begin with `# step: NAME`."""

import re
import subprocess

STEP = re.compile(r"# step: (\w+)\n(.*)", re.DOTALL)


def run_blocks(blocks, expected, environment, directory, between):
    """Runs the blocks in order. `between` maps the name of a block to a function that runs before it."""
    found = [STEP.fullmatch(block.script).groups() for block in blocks]
    assert [name for name, _ in found] == expected
    for name, text in found:
        between.get(name, lambda: None)()
        result = subprocess.run(["bash", "-euo", "pipefail", "-c", text], env=environment, capture_output=True,
                                cwd=directory, text=True, timeout=180, check=False)
        assert result.returncode == 0, f"{name}: exit code {result.returncode}\n{result.stdout}{result.stderr}"
        print(f"---- {name}\n{result.stdout}")

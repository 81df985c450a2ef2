"""Gives servers little memory, an empty page cache or a slow disk."""

import contextlib
import os
import pathlib
import re
import subprocess
import tempfile

from tests.support.adaptive_timeout import wait_for
from tests.support.settings import program_path

SPARE_DISK_BYTES = 2 << 30


@contextlib.contextmanager
def limit_memory(name, size_bytes):
    """Yields a command that runs a program in a cgroup with so much memory."""
    own_v1 = re.search(r"^\d+:memory:(.*)", pathlib.Path("/proc/self/cgroup").read_text(encoding="utf-8"), re.MULTILINE)
    if size_bytes == 0:
        yield []
    elif not own_v1:
        yield ["systemd-run", "--quiet", "--scope", "--collect", f"--property=MemoryMax={size_bytes}", "--property=MemorySwapMax=0"]
    else:
        group = pathlib.Path(f"/sys/fs/cgroup/memory{own_v1[1]}/keel-bench-{os.getpid()}-{name}")
        group.mkdir()
        try:
            (group / "memory.limit_in_bytes").write_text(str(size_bytes))
            (group / "memory.swappiness").write_text("0")
            yield ["sh", "-c", 'echo 0 >"$0" && exec "$@"', str(group / "cgroup.procs")]
        finally:
            group.rmdir()


def drop_from_cache(paths):
    for path in filter(pathlib.Path.is_file, paths):
        with open(path, "rb") as file:
            os.fsync(file)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def run_tool(name, *arguments):
    return subprocess.run([program_path(name), *arguments], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def size_on_disk(folder):
    return int(run_tool("du", "--summarize", "--block-size=1", folder).split()[0])


@contextlib.contextmanager
def copy_to_slow_disk(folder, slow_reads, delay_us):
    """Yields a copy of a folder, on a disk that delays each read. It needs root, FUSE and a loop device.

    The servers see an ordinary ext4. FUSE alone would not do, because it refuses reads with RWF_NOWAIT."""
    with contextlib.ExitStack() as stack:
        scratch = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="keel-slow-disk-")))
        scratch.chmod(0o755)
        image, slow_image, mounted = scratch / "image", scratch / "slow-image", scratch / "mounted"
        image.touch()
        slow_image.touch()
        mounted.mkdir()
        os.truncate(image, size_on_disk(folder) * 5 // 4 + SPARE_DISK_BYTES)
        run_tool("mkfs.ext4", "-q", "-b4096", "-m0", "-Eassume_storage_prezeroed=1", "-d", folder, image)
        os.sync()
        # In a session of its own, the disk outlasts Ctrl-C until the servers have ended.
        delayer = stack.enter_context(subprocess.Popen([slow_reads, str(delay_us), image, slow_image], start_new_session=True))
        stack.callback(delayer.kill)
        stack.callback(subprocess.run, ["umount", "--quiet", "--lazy", slow_image], check=False)
        wait_for("slow-reads has mounted its file", lambda: delayer.poll() is not None or slow_image.stat().st_size)
        if delayer.poll() is not None:
            raise RuntimeError("slow-reads cannot mount its file")
        # Without direct I/O, a loop device reads one block after the other.
        device = run_tool("losetup", "--find", "--show", "--direct-io=on", slow_image)
        stack.callback(run_tool, "losetup", "--detach", device)
        if run_tool("losetup", "--noheadings", "--output=DIO", device) != "1":
            raise RuntimeError(f"{device} does not use direct I/O, so its reads would not overlap")
        run_tool("mount", device, mounted)
        stack.callback(run_tool, "umount", mounted)
        yield mounted

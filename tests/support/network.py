"""Gives a test a network of its own, which other processes do not see. This needs root."""

import contextlib
import ctypes
import os
import subprocess

CLONE_FS, CLONE_NEWNS, CLONE_NEWNET = 0x200, 0x20000, 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)


def command(*words):
    result = subprocess.run(words, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise AssertionError(f"{' '.join(words)}: {result.stderr.strip()}")


def call_libc(name, *arguments):
    if getattr(LIBC, name)(*arguments) != 0:
        raise AssertionError(f"{name}: {os.strerror(ctypes.get_errno())}: namespaces need root with CAP_SYS_ADMIN")


@contextlib.contextmanager
def own_network():
    """Moves this thread into new network and mount namespaces until the end of the block, with a bridge `hub` at
    10.77.0.254. The threads and programs that it starts are there too, and the namespaces of `ip netns add` vanish
    with it. Do not use gRPC in the block, because the threads of its library stay in the namespace in which they began."""
    with contextlib.ExitStack() as stack:
        old = [os.open(f"/proc/thread-self/{name}", os.O_RDONLY) for name in ("ns/net", "ns/mnt", "root", "cwd")]
        for descriptor in old:
            stack.callback(os.close, descriptor)
        call_libc("unshare", CLONE_NEWNET | CLONE_NEWNS)
        stack.callback(return_to, *old)
        command("mount", "--make-rprivate", "/")
        command("mount", "--mkdir", "-t", "tmpfs", "hosts", "/run/netns")
        command("ip", "link", "set", "lo", "up")
        command("ip", "link", "add", "hub", "up", "type", "bridge")
        command("ip", "address", "add", "10.77.0.254/24", "dev", "hub")
        yield


def return_to(network, mounts, root, directory):
    # The kernel refuses a mount namespace to a thread that shares its root directory with other
    # threads. Those that this thread has started do, and they still run briefly after join().
    call_libc("unshare", CLONE_FS)
    call_libc("setns", network, 0)
    call_libc("setns", mounts, 0)
    # Entering a mount namespace resets the root directory and the current one.
    os.fchdir(root)
    os.chroot(".")
    os.fchdir(directory)

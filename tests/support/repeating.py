"""Repeats an action beside the steps of a test or a benchmark."""

import concurrent.futures
import contextlib
import threading


@contextlib.contextmanager
def repeating(action, pause_s):
    """Calls `action` again and again in a thread until the end of the block. Yields a list of its results."""
    is_over, results, outcome = threading.Event(), [], concurrent.futures.Future()

    def repeat():
        try:
            while not is_over.is_set():
                results.append(action())
                is_over.wait(pause_s)
            outcome.set_result(None)
        except Exception as error:  # pylint: disable=broad-except
            outcome.set_exception(error)

    # An interrupted run does not wait for the thread.
    threading.Thread(target=repeat, daemon=True).start()
    try:
        yield results
    except Exception:
        if outcome.done():
            outcome.result()  # the action's own failure is the likely cause
        raise
    finally:
        is_over.set()
    outcome.result()

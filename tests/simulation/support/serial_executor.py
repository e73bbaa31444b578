"""Replaces the thread pool of a command."""

from concurrent.futures import Executor, Future


class SerialExecutor(Executor):
    """The simulated operator works while a command sleeps, which only one thread may do."""

    def submit(self, call):
        future = Future()
        future.set_result(call())
        return future

"""A thread that works during a `with` block."""

import threading


class Background(threading.Thread):
    """A subclass defines `work`, which returns when `stopping` is set. An exception ends the work and is kept in `error`."""

    def __init__(self):
        super().__init__(daemon=True)
        self.stopping, self.error = threading.Event(), None

    def work(self):
        raise NotImplementedError

    def run(self):
        try:
            self.work()
        except Exception as error:
            self.error = error

    def end(self):
        self.stopping.set()
        self.join()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *unused):
        self.end()

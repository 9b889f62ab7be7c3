import warnings

VALUES_INVALID = 42


class MurmurError(RuntimeError):
    """The peer could not start or join. `exit_code` is one of docs/reference/exit-codes.md."""

    def __init__(self, message: str, exit_code: int = 2) -> None:
        super().__init__(message)
        self.exit_code = exit_code


class RunEnded(SystemExit):
    """From `swarm.step`: the organizer has ended the run, or this site has left it. The `with` block swallows it.

    A loop over `swarm.batches` ends instead. Where it would skip a save, only a script that names it gets it.
    """


class MurmurWarning(UserWarning):
    """Training goes on, but not as a full member of the swarm."""


def warn(message: str) -> None:
    warnings.warn(message, MurmurWarning, stacklevel=2)

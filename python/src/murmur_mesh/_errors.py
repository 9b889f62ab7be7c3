import re
import warnings

ANSWER_NEEDED = 38
VALUES_INVALID = 42


class MurmurError(RuntimeError):
    """The peer could not start or join. `exit_code` is one of docs/reference/exit-codes.md."""

    def __init__(self, message: str, exit_code: int = 2) -> None:
        super().__init__(message)
        self.exit_code = exit_code


class AnswerNeeded(MurmurError):
    """The peer has stopped before changing anything, because only you can decide whether to go on.

    The message asks the question, and names the argument that says yes, such as `migrate=True`.
    """


class RunEnded(SystemExit):
    """From `swarm.step`: the organizer has ended the run, or this site has left it. The `with` block swallows it.

    The model is then the common one, so save it after the block. A loop over `swarm.batches` ends instead.
    """


class MurmurWarning(UserWarning):
    """Training goes on, but not as a full member of the swarm."""


def peer_error(message: str, exit_code: int) -> MurmurError:
    """The error for a peer's last line. A question ends with the flag that says yes, which a script cannot type."""
    if exit_code != ANSWER_NEEDED:
        return MurmurError(message, exit_code)
    return AnswerNeeded(re.sub(r"add --(no-)?([\w-]+)(?:=(\S+))?$", _as_argument, message), exit_code)


def _as_argument(flag: re.Match[str]) -> str:
    negation, name, value = flag.groups()
    return f"pass {name.replace('-', '_')}={value or not negation!r}"


def warn(message: str) -> None:
    warnings.warn(message, MurmurWarning, stacklevel=2)

import re
import warnings

MODEL_MISMATCH = 15
ANSWER_NEEDED = 38
SITE_MISSING = 39
VALUES_INVALID = 42


class MurmurError(RuntimeError):
    """The peer could not start or join. `exit_code` is one of docs/reference/exit-codes.md."""

    def __init__(self, message: str, exit_code: int = 2) -> None:
        super().__init__(message)
        self.exit_code = exit_code


class AnswerNeeded(MurmurError):
    """The site has stopped before any harm, because only you can decide whether to go on.

    The message asks the question, and names the argument that says yes, such as `migrate=True`.
    """


class SiteMissing(MurmurError):
    """The run has ended, but its model may lack the data of a site that was lost. `allow_missing=True` accepts that.

    The model is loaded and saved as after any run, and `swarm.result.missing` names the site.
    """


class RunEnded(SystemExit):
    """From `swarm.step`: the organizer has ended the run, or this site has left it. The `with` block swallows it.

    The model is then the common one, so save it after the block. A loop over `swarm.batches` ends instead.
    """


class MurmurWarning(UserWarning):
    """Training goes on, but not as a full member of the swarm."""


def peer_error(message: str, exit_code: int) -> MurmurError:
    """The error for a peer's last line. A question ends with the flag that says yes, which a script cannot type."""
    if exit_code == SITE_MISSING:
        return SiteMissing(message.replace("--allow-missing", "allow_missing=True"), exit_code)
    if exit_code != ANSWER_NEEDED:
        return MurmurError(message, exit_code)
    flags = r"add --(no-)?([\w-]+)(?:[ =]([^;]+))?(?=; if not, |$)"
    return AnswerNeeded(re.sub(flags, _as_argument, message), exit_code)


def _as_argument(flag: re.Match[str]) -> str:
    negation, name, value = flag.groups()
    if name in ("set", "round"):
        key, _, setting = value.partition("=") if name == "set" else (name, "", value)
        return f"pass settings={{{key!r}: {_number(setting)!r}}}"
    return f"pass {name.replace('-', '_')}={_number(value) if value else not negation!r}"


def _number(text: str) -> int | str:
    return int(text) if text.isdecimal() else text


def warn(message: str) -> None:
    warnings.warn(message, MurmurWarning, stacklevel=2)

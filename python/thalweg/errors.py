"""The exceptions of the package."""


class ThalwegError(Exception):
    """A request has failed. `code` is a stable name of the cause, if the engine gives one."""

    def __init__(self, message: str, code: str | None = None) -> None:
        super().__init__(message)
        self.code = code


class SqlError(ThalwegError):
    """The parser or the planner has rejected a statement."""


class JobError(ThalwegError):
    """A job, or a run of a schedule, has failed or was cancelled."""

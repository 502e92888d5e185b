"""The base class of errors. It has a module of its own because the generated classes import it."""


class ConclaveError(Exception):
    """A failed request. There is a subclass for each reason."""

    reason = ""
    remedy = ""
    #: Seconds that the server asks the client to wait before a retry.
    retry_after = 0.0
    #: True if the same request may succeed in a moment.
    is_transient = False
    #: The gRPC status code, if there was a status.
    _code = 0
    _resume_token = b""
    _is_hopeless = False

    def __init__(self, message: str, /, **metadata: str) -> None:
        super().__init__(message)
        self.message = message
        #: Details such as `field` and `limit`.
        self.metadata = metadata

    def __str__(self) -> str:
        return f"{self.message}. {self.remedy}" if self.remedy else self.message


def hopeless[E: ConclaveError](error: E) -> E:
    """Marks an error that every further attempt would meet. Unless the handler catches it, its job fails at once."""
    error._is_hopeless = True
    return error

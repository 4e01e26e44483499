"""Shortens a traceback that does not fit in a run's error. The prelude loads this on demand."""

import traceback
from collections.abc import Callable

EXCEPTIONS_MAX = 6


def clip(text: str, size: int) -> str:
    data = text.rstrip().encode(errors="backslashreplace")
    return data[:size].decode(errors="ignore") + (" [...]\n" if len(data) > size else "\n")


def _related(error: BaseException) -> list[BaseException]:
    """The exception, and then its causes and the members of its groups."""
    found = [error]
    for each in found:
        cause = each.__cause__ if each.__suppress_context__ else each.__context__
        members = each.exceptions if isinstance(each, BaseExceptionGroup) else ()
        for other in *members, cause:
            if other is not None and len(found) < EXCEPTIONS_MAX and not any(other is known for known in found):
                found.append(other)
    return found


def _frames(error: BaseException, is_own: Callable[[str], bool], count: int) -> str:
    """The first and last `count` frames of the lambda's own files, and the last `count` of all."""
    frames = traceback.extract_tb(error.__traceback__)
    own = [index for index, frame in enumerate(frames) if is_own(frame.filename)]
    text, previous = "", -1
    for index in sorted({*own[:count], *own[-count:], *range(len(frames))[-count:]}):
        frame = frames[index]
        if index > previous + 1:
            text += f"  [{index - previous - 1} more]\n"
        text += f'  File "{frame.filename}", line {frame.lineno}, in {frame.name}\n'
        if frame.line and (count > 1 or index in own):
            text += clip("    " + frame.line, 120)
        previous = index
    return text


def shorten(error: BaseException, is_own: Callable[[str], bool], tidy: Callable[[str], str], size: int) -> str:
    """What follows the exception's own line. Its frames come before its causes, unlike in Python's format."""
    notes = "".join(clip(str(note), 200) for note in getattr(error, "__notes__", ())[:2])
    for count in 6, 3, 2, 1:
        text = "Traceback (most recent call last):\n" + _frames(error, is_own, count) + notes
        for cause in _related(error)[1:]:
            text += "Caused by " + clip("".join(traceback.format_exception_only(type(cause), cause)), 200) + _frames(cause, is_own, count)
        text = tidy(text)
        if len(text.encode(errors="backslashreplace")) <= size:
            break
    return clip(text, size)

"""Lambdas in Python: code that the store calls the moment an object changes.

    from sluice_lambda import on_prefix

    @on_prefix("hello/")
    def greet(event, context):
        context.put("greetings/last", b"Hello, " + event.value + b"!")

A class with `type`, `encode` and `decode` is a codec: context.put(key, value) keeps its values under the Content-Type
`type`, and event.decode(Class) reads them, whatever language put them there.

A handler may be an `async def`: its run ends when it and all tasks that it started have ended.

An exception that leaves a function is a failed run: tried again, then parked with its traceback. What a run puts and
removes happens once it has returned. Different keys come on different threads, one at a time runs Python.
"""

import functools
import gc
import json
import linecache
import re
import sys
import traceback
import types

from _sluice_lambda import Context, Deadline, Object, _config, _current, _deltas, _embedded, _extend, _print, _watch  # noqa: F401 - for isinstance and except

_count = 0
_directory = None  # of the bundle that this process runs
_streams = _embedded("_sluice_streams")
_flush = _streams.flush
_ERROR_BYTES = 1700  # the store keeps 2,047, and advice may be added
_MESSAGE_BYTES = 1100
_YIELDS = 0x20 | 0x200  # inspect.CO_GENERATOR and CO_ASYNC_GENERATOR; that module is slow to import
_AWAITABLE = 0x100  # inspect.CO_ITERABLE_COROUTINE


@functools.cache
def _coroutines():
    """Loaded on demand, because asyncio is slow to import."""
    return _embedded("_sluice_coroutines")


def _is_generator(code):
    return code is not None and code.co_flags & _YIELDS and not code.co_flags & _AWAITABLE


def _generator_error(code):
    return TypeError(f"{code.co_name} contains `yield`, so calling it would only create a generator and run none of its code; "
                     "write results with context.put")


def _refuse_generator(function):
    while isinstance(function, functools.partial):
        function = function.func
    code = getattr(function, "__code__", None) or getattr(getattr(function, "__call__", None), "__code__", None)
    if _is_generator(code):
        raise _generator_error(code)


def _finish(result, seconds):
    """Completes a call that returned an awaitable, and fails one whose wrapper hid a generator."""
    code = getattr(result, "gi_code", None) or getattr(result, "ag_code", None)
    if _is_generator(code):
        raise _generator_error(code)
    return _coroutines().run(result, seconds, Deadline)


def _decorator(kind, pattern, batch):
    def register(function):
        _refuse_generator(function)
        _watch(kind, pattern, function, batch)
        return function
    return register


def on_key(key, *, batch=False):
    """Calls the function with (event, context) for each stable change of the key. With `batch`, it is called with
    (events, context): a list of as many changes as the manifest's `batch` allows, oldest first."""
    return _decorator(1, key, batch)


def on_prefix(prefix, *, batch=False):
    """... of each key that begins with the prefix."""
    return _decorator(2, prefix, batch)


def on_glob(glob, *, batch=False):
    """... of each key that matches: `*` within a segment, `**` across."""
    return _decorator(3, glob, batch)


def on_regex(regex, *, batch=False):
    """... of each key that the regular expression (RE2) matches as a whole."""
    return _decorator(4, regex, batch)


def deltas(apply, diff=None):
    """Makes the lambda a delta codec, for pools that name it: apply(value, patch) gives an object's next value, and
    diff(value, later) the patch that leads from one value to a later one, as text or bytes. An exception refuses the
    patch; its last line is what the client is told. Both run in a process of their own and know nothing of the store."""
    _refuse_generator(apply)
    _refuse_generator(diff)
    _deltas(apply, diff)


def config():
    """The configuration of this upload, while its text is run for the first time."""
    return json.loads(_config())


def _media_type(text):
    return text.partition(";")[0].strip().lower()


def _holds(found, kind):
    return not found.deleted and _media_type(found.content_type) == _media_type(kind.type)


def _decode(found, kind):
    if not (hasattr(kind, "type") and hasattr(kind, "decode")):
        import sluice

        return sluice.decode(found, kind)
    if found.deleted:
        raise LookupError(f"{found.key} is deleted")
    if not _holds(found, kind):
        raise ValueError(f"{found.key} is {found.content_type}, not {kind.type}")
    try:
        return kind.decode(found.value)
    except ValueError as error:
        raise ValueError(f"{found.key} version {found.version}: {error}") from error


def _array(context, layout):
    import numpy  # only lambdas that ask for an array need it

    shape, dtype = layout
    # A view of one element has the shape and size of the array, and validates both.
    like = numpy.broadcast_to(numpy.empty((), numpy.uint8 if dtype is None else dtype), shape)
    if like.dtype.hasobject:
        raise TypeError("array: Python objects cannot be stored; use a numeric dtype")
    return numpy.ndarray(like.shape, like.dtype, context.buffer(like.nbytes))


def _begin(source):
    """Runs the text of an upload as a module of its own, and gives that."""
    global _count
    _count += 1
    source = source.removeprefix("\ufeff")
    name = f"lambda-{_count}.py"
    module = types.ModuleType(name)
    module.__file__ = name
    linecache.cache[name] = (len(source), None, source.splitlines(True), name)
    sys.modules[name] = module  # dataclasses and pickle look there
    setattr(module, _streams.LOG_VARIABLE, _current())
    _streams.loaded.append(_current())
    try:
        if re.search(r"\basync(io)?\b", source):
            _coroutines()  # before the lambda creates a loop, and outside the deadline of its first run
        exec(compile(source, name, "exec"), module.__dict__)
    except BaseException:
        _end(module, _current())
        raise
    return module


def _begin_bundle(module, directory):
    """Runs the entry of a bundle. If that fails, the process ends."""
    global _directory
    _directory = directory
    _streams.loaded.append(_current())
    _coroutines()  # any of its modules may create a loop
    exec(module.__loader__.get_code(module.__name__), module.__dict__)
    return module


def _end(module, log):
    _streams.loaded.remove(log)
    sys.modules.pop(module.__file__, None)
    module.__dict__.clear()
    gc.collect()


def _is_runtime(frame):
    return frame.f_globals is globals() or frame.f_globals.get("__name__", "").startswith(("_sluice_", "asyncio."))


def _headline(error):
    """The line with the exception's type and message, which notes may follow."""
    summary = traceback.TracebackException(type(error), error, None, compact=True)
    summary.__notes__ = None
    return list(summary.format_exception_only())[-1]


def _advice(error):
    """For the usual mistakes in a bundle."""
    import os

    if isinstance(error, ModuleNotFoundError):
        return "A bundle gets its packages from its requirements.txt, pyproject.toml or environment.\n"
    name = error.filename if isinstance(error, FileNotFoundError) else None
    if isinstance(name, str) and not os.path.isabs(name) and os.path.exists(os.path.join(_directory, name)):
        return "The working directory is the scratch folder; the bundle's files are at Path(__file__).parent.\n"
    return ""


def _tidy(text):
    if _directory is not None:
        text = text.replace(f"{_directory}/", "").replace(f"{_directory.rpartition('/')[0]}/", "")
    return re.sub(r"lambda-\d+\.py", "lambda.py", text)


def _is_own(file):
    return file.startswith("lambda-" if _directory is None else f"{_directory}/")


def _explain(error):
    """The exception's last line first: what is cut is cut at the end."""
    while error.__traceback__ and _is_runtime(error.__traceback__.tb_frame):
        error.__traceback__ = error.__traceback__.tb_next
    last = _headline(error)
    whole = _tidy("".join(traceback.format_exception(error)).removesuffix(last))
    if len((last + whole).encode(errors="replace")) > _ERROR_BYTES and not isinstance(error, SyntaxError):
        tracebacks = _embedded("_sluice_tracebacks")
        last = tracebacks.clip(last, _MESSAGE_BYTES)
        whole = tracebacks.shorten(error, _is_own, _tidy, _ERROR_BYTES - len(last.encode()))
    if _directory is not None:
        last += _advice(error)
    return (re.sub(r"lambda-\d+\.py", "lambda.py", last) + whole).strip()


def _refuse(error):
    """The exception's last line, for a client; the whole goes to the log, for whoever wrote the lambda."""
    print(_explain(error), file=sys.__stderr__)
    return _headline(error).strip()


_extend("_sluice_queries")
_timers = _extend("_sluice_timers")
on_timer, every, on_window, on_all = _timers.on_timer, _timers.every, _timers.on_window, _timers.on_all
_resources = _embedded("_sluice_resources")
Load, Resource, resource, onnx_providers = _resources.Load, _resources.Resource, _resources.resource, _resources.onnx_providers
_streams.install(_current, _print)

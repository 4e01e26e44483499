"""Python handlers as people write them: coroutines, generators, and output from any thread, in both isolations."""

import itertools
import textwrap

import pytest
from harness import Cluster
from lambda_kit import PATIENCE_S, log_until, value
from lambda_upload import upload_lambda

HEAD = "import sys\nfrom sluice_lambda import deltas, on_prefix\n"
numbers = itertools.count()


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


class Lambda:
    """Gives a source a name of its own. The source's IN and OUT become prefixes below that name."""

    def __init__(self, cluster, isolation):
        self.cluster, self.isolation, self.name = cluster, isolation, f"l{next(numbers)}"

    def upload(self, source):
        text = f"{HEAD}IN, OUT = '{self.name}/in/', '{self.name}/out/'\n{textwrap.dedent(source)}"
        return upload_lambda(self.cluster, self.name, text, isolation=self.isolation)

    def start(self, source, *keys):
        answer = self.upload(source)
        assert answer.status == 201, answer.body
        self.cluster.wait_for(lambda: self.status()["state"] == "active", PATIENCE_S, "the lambda is not active")
        for key in keys or ["a"]:
            self.put(key)
        return self

    def put(self, key):
        assert self.cluster.http().put(f"{self.name}/in/{key}", key.encode()).status in (200, 201)

    def status(self):
        return self.cluster.http().call("GET", f"/v1/lambdas/{self.name}").json

    def result(self, key):
        return value(self.cluster, f"{self.name}/out/{key}")

    def log(self, *wanted):
        return log_until(self.cluster, self.name, *wanted)

    def failure(self):
        self.cluster.wait_for(lambda: self.status()["last_error"], PATIENCE_S, "no run fails")
        assert self.cluster.http().call("GET", f"/v1/objects?prefix={self.name}/out/").json["objects"] == []
        return self.status()["last_error"]


@pytest.fixture(params=["inprocess", "process"])
def code(request, cluster):
    made = Lambda(cluster, request.param)
    yield made
    cluster.http().call("DELETE", f"/v1/lambdas/{made.name}")


def test_coroutines_and_their_tasks_run_to_the_end(code):
    code.start("""
        import asyncio

        async def later(context, key):
            await asyncio.sleep(0.01)
            context.put(OUT + key, await asyncio.to_thread(str.upper, key))

        @on_prefix(IN)
        async def handle(event, context):
            await asyncio.gather(later(context, "one"), later(context, "two"))
            context.put(OUT + "read", context.get(event.key).value)
            asyncio.create_task(later(context, "unawaited"))

        on_prefix(IN)(lambda event, context: later(context, "wrapped"))

        @on_prefix(IN)
        def own_loop(event, context):
            asyncio.run(later(context, "run"))
        """)
    keys = ["one", "two", "unawaited", "wrapped", "run"]
    assert [code.result(key) for key in keys] == [key.upper().encode() for key in keys]
    assert code.result("read") == b"a"


@pytest.mark.parametrize("call", ["await broken()", "asyncio.create_task(broken())"])
def test_an_exception_in_a_coroutine_fails_the_run(code, call):
    error = code.start(f"""
        import asyncio

        async def broken():
            await asyncio.sleep(0)
            raise KeyError("no such cow")

        @on_prefix(IN)
        async def handle(event, context):
            context.put(OUT + "early", "x")
            {call}
        """).failure()
    assert error.startswith("KeyError: 'no such cow'") and "in broken" in error and "sluice" not in error


def test_runs_share_one_loop_and_survive_a_failed_one(cluster):
    """In the node's process, the two runs wait for each other on different threads."""
    code = Lambda(cluster, "inprocess").start("""
        import asyncio
        queues = {"a": asyncio.Queue(), "b": asyncio.Queue()}

        async def exchange(context, own, other):
            for number in range(200):
                queues[other].put_nowait(number)
                assert await queues[own].get() == number
                context.count("exchanges")

        @on_prefix(IN)
        async def handle(event, context):
            own = event.key[-1]
            if own == "b" and event.attempt == 1:
                asyncio.get_running_loop().call_later(0.05, lambda: 1 / 0)
                asyncio.create_task(asyncio.sleep(3600))
                raise KeyError
            await asyncio.create_task(exchange(context, own, "b" if own == "a" else "a"))
            context.put(OUT + own, event.attempt)
        import sluice
        """, "a", "b")
    assert (code.result("a"), code.result("b")) == (b"1", b"2")


def test_a_stream_stays_open_between_runs(code):
    code.start("""
        import asyncio, os
        (source, sink), readers = os.pipe(), []

        @on_prefix(IN)
        async def handle(event, context):
            if not readers:
                readers.append(asyncio.StreamReader())
                await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(readers[0]), open(source))
            os.write(sink, b"%d" % event.attempt)
            context.put(OUT + str(event.version), await readers[0].read(1))
        """, *"aaaa")
    assert [code.result(version) for version in "1234"] == [b"1"] * 4


@pytest.mark.deep
def test_a_waiting_coroutine_ends_at_the_deadline():
    with Cluster(nodes=1, sluiced_options=("--lambda-deadline-ms", 500)) as cluster:
        code = Lambda(cluster, "inprocess").start("""
            import asyncio

            @on_prefix(IN)
            async def handle(event, context):
                if event.attempt > 1:
                    return context.put(OUT + "second", "ran")
                try:
                    await asyncio.sleep(3600)
                finally:
                    print("cleaned up")
            """)
        assert code.result("second") == b"ran"
        code.log("cleaned up")


@pytest.mark.parametrize("source", [
    "@on_prefix(IN)\ndef handle(event, context):\n    yield",
    "@on_prefix(IN)\nasync def handle(event, context):\n    yield",
    "import functools\ndef handle(more, event, context):\n    yield\non_prefix(IN)(functools.partial(handle, 1))",
    "class Handler:\n    def __call__(self, event, context):\n        yield\non_prefix(IN)(Handler())",
    "def apply(value, patch):\n    yield\ndeltas(apply)",
], ids=["def", "async", "partial", "object", "codec"])
def test_a_generator_is_refused_at_upload(cluster, source):
    answer = Lambda(cluster, "process").upload(source)
    assert answer.status == 422 and "contains `yield`" in answer.json["detail"]


def test_sandboxed_python_starts_on_a_node_without_a_home(monkeypatch):
    monkeypatch.delenv("HOME", raising=False)
    with Cluster(nodes=1) as cluster:
        code = Lambda(cluster, "process").start("on_prefix(IN)(lambda event, context: context.put(OUT + 'a', 'ran'))")
        assert code.result("a") == b"ran"


def test_a_generator_behind_a_wrapper_fails_the_run(code):
    assert "inner contains `yield`" in code.start("""
        def inner(event, context):
            yield
        on_prefix(IN)(lambda event, context: inner(event, context))
        """).failure()


def test_a_delta_codec_may_be_a_coroutine(cluster):
    code, client = Lambda(cluster, "process"), cluster.http()
    code.start("async def add(value, patch):\n    return str(int(value) + int(patch))\ndeltas(add)")
    policy = f'{{"shards":1,"deltas":{{"lambda":"{code.name}"}}}}'
    assert client.call("PUT", "/v1/pools/sums", policy, Content_Type="application/json").status in (200, 201)
    client.put("sums/a", b"4")
    assert client.call("PATCH", "/v1/objects/sums/a", b"3", Content_Type="application/vnd.sluice.delta").status == 200
    assert client.get("sums/a").body == b"7"


def test_standard_output_and_error_are_text_streams(code):
    lines = code.start(r"""
        import csv, io, json, logging
        print("loaded")

        @on_prefix(IN)
        def handle(event, context):
            for stream in sys.stdout, sys.stderr:
                assert isinstance(stream, io.TextIOBase) and stream.writable() and not stream.isatty() and not stream.closed
                stream.reconfigure(line_buffering=False)
            sys.stdout.writelines(["one\n", "t", "wo\n"])
            sys.stdout.buffer.write(memoryview(b"three \xff\0!\n"))
            csv.writer(sys.stderr).writerow([4, "x,y"])
            json.dump({"five": 5}, sys.stdout)
            print()
            context.log("six")
            print("\udc80 seven")
            print("x" + "é" * 700)
            logging.getLogger(IN).warning("eight")
            print("last", end="")
        """).log("last")
    assert "loaded" in lines
    assert lines[lines.index("one"):] == ["one", "two", "three ? !", '4,"x,y"', '{"five": 5}', "six", "\\udc80 seven",
                                          "x" + "é" * 499, "é" * 201, "eight", "last"]


def test_the_log_keeps_the_lines_of_a_traceback(code):
    code.start(r"""
        @on_prefix(IN)
        def handle(event, context):
            context.log("one\ntwo\n")
            raise KeyError("x" * 1050)
        """).log("one", "two", "Traceback (most recent call last):", '    raise KeyError("x" * 1050)')


def test_a_lambda_may_wrap_or_close_standard_output(code):
    code.start("""
        import io

        @on_prefix(IN)
        def handle(event, context):
            if event.key.endswith("wrap"):
                sys.stdout = io.TextIOWrapper(sys.stdout.buffer, encoding="utf-8")
            else:
                sys.stdout = sys.__stdout__
                sys.stdout.close()
            print(bytes(event.value).decode())
        """, "wrap").log("wrap")
    code.put("close")
    code.log("close")


def test_lines_from_any_thread_reach_the_log_of_their_lambda(code, cluster):
    source = """
        import concurrent.futures, threading
        pool = concurrent.futures.ThreadPoolExecutor(2)

        @on_prefix(IN)
        def handle(event, context):
            pool.submit(print, IN, "pool").result()
            for thread in (threading.Thread(target=sys.stderr.write, args=(IN + " unfinished",)),
                           threading.Thread(target=lambda: 1 / 0)):
                thread.start()
                thread.join()
            threading.Timer(0.1, print, (IN, "after the run")).start()
        """
    both = [code.start(source), Lambda(cluster, code.isolation).start(source)]
    for own, other in both, both[::-1]:
        expected = [f"{own.name}/in/ {text}" for text in ("pool", "unfinished", "after the run")]
        lines = own.log(*expected, "ZeroDivisionError: division by zero")
        assert not [line for line in lines if line.startswith(other.name + "/")]


@pytest.mark.deep
def test_threads_that_print_much_lose_and_mix_no_line(code):
    lines = code.start("""
        import threading

        def talk(number):
            for line in range(50):
                print(number, line, "x" * 900)

        @on_prefix(IN)
        def handle(event, context):
            threads = [threading.Thread(target=talk, args=(number,)) for number in range(3)]
            for thread in threads:
                thread.start()
            talk(3)
            while any(thread.is_alive() for thread in threads):
                context.get(event.key)
            print("done")
        """).log("done")
    for number in range(4):
        assert [line for line in lines if line.startswith(f"{number} ")] == [f"{number} {line} {'x' * 900}" for line in range(50)]

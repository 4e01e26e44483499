/* The adapter for Python, python/adapter. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "host.h"

#define MS 1000000ull

static struct stage *python(const char *text, const char *config)
{
    struct stage *stage = stage_open_text("python", text, config);
    cr_assert_not_null(stage, "%s", stage_error());
    return stage;
}

static void put(struct stage *stage, const char *key, const char *value)
{
    cr_assert_eq(stage_put(stage, key, value, strlen(value)), 0, "%s: %s", key, stage_line(stage));
}

static void says(struct stage *stage, const char *key, const char *expected)
{
    size_t size;
    uint64_t version;
    const char *value = stage_get(stage, key, &size, &version);
    cr_assert_not_null(value, "%s is not there", key);
    cr_expect_str_eq(value, expected, "%s is \"%s\", not \"%s\"", key, value, expected);
}

static void fails(struct stage *stage, const char *key, const char *value, const char *words)
{
    cr_expect_eq(stage_put(stage, key, value, strlen(value)), 1, "%s fails", key);
    cr_expect_not_null(strstr(stage_line(stage), words), "%s: said \"%s\", not \"%s\"", key, stage_line(stage), words);
}

Test(python, the_example_does_what_hello_does)
{
    char text[4096];
    int fd = open("lambdas/hello_python/hello.py", O_RDONLY);
    cr_assert_geq(fd, 0, "run from the top of the tree");
    ssize_t size = read(fd, text, sizeof(text) - 1);
    close(fd);
    text[size < 0 ? 0 : size] = '\0';
    struct stage *stage = python(text, "{}");
    put(stage, "hello/you", "world");
    says(stage, "greetings/you", "Hello, world!\n");
    cr_assert_str_eq(stage_line(stage), "hello/you version 1 is greeted");
    cr_assert_eq(stage_put(stage, "hello/you", NULL, 0), 0);
    cr_assert(stage_deleted(stage, "greetings/you"));
    stage_close(stage);
}

Test(python, the_context_reads_and_writes)
{
    struct stage *stage = python("import sluice_lambda as s\n"
                                 "limit = s.config()['limit']\n"
                                 "@s.on_key('ask')\n"
                                 "@s.on_glob('again/*')\n"
                                 "def ask(event, context):\n"
                                 "    x = context.get('x')\n"
                                 "    context.put('x', f'{bytes(x.value)} {x.version} {x.content_type} {x.deleted}')\n"
                                 "    context.put('first', context.get('x', version=1).value)\n"
                                 "    context.put('at', context.get('x', at=event.time_ns - 2).value)\n"
                                 "    context.put('none', str(context.get('y')))\n"
                                 "    context.put('list', ' '.join(o.key for o in context.list('')))\n"
                                 "    context.put('before', str(context.list('', at=event.time_ns - 2)))\n"
                                 "    context.put('history', str([bytes(o.value) for o in\n"
                                 "                                context.history('x', 2, values=True)]))\n"
                                 "    context.put('snapshot', str(context.snapshot(['x', 'y'])))\n"
                                 "    context.put('limit', bytearray(str(limit), 'ascii'), 'text/x-limit')\n"
                                 "    context.count('asked', 3)\n",
                                 "{\"limit\":7}");
    stage_put_as(stage, "x", "x1", 2, "text/one");
    stage_put_as(stage, "x", "x2", 2, "text/two");
    put(stage, "ask", "?");
    says(stage, "x", "b'x2' 2 text/two False");
    says(stage, "first", "x1");
    says(stage, "at", "x1");
    says(stage, "none", "None");
    says(stage, "list", "ask x");
    says(stage, "before", "[<x version 1>]");
    says(stage, "history", "[b'x2', b'x1']");
    says(stage, "snapshot", "[<x version 2>, None]");
    says(stage, "limit", "7");
    cr_assert_eq(stage_counter(stage, "asked"), 3);
    put(stage, "again/1", "?");
    cr_assert_eq(stage_counter(stage, "asked"), 6);
    stage_close(stage);
}

Test(python, an_exception_is_a_failed_run_with_its_traceback)
{
    struct stage *stage = python("from sluice_lambda import *\n"
                                 "import sluice_lambda\n"
                                 "kept = []\n"
                                 "def divide(x):\n"
                                 "    return 1 / x\n"
                                 "@on_prefix('in/')\n"
                                 "def work(event, context):\n"
                                 "    context.put('effect', 'of a failed run')\n"
                                 "    kept.append(context)\n"
                                 "    if event.key == 'in/divide': divide(0)\n"
                                 "    if event.key == 'in/late': kept[0].put('x', 'y')\n"
                                 "    if event.key == 'in/watch': on_key('x')(work)\n"
                                 "    if event.key == 'in/key': context.put('', 'y')\n"
                                 "    if event.key == 'in/type': context.put('x', None)\n",
                                 "{}");
    size_t size;
    uint64_t version;
    fails(stage, "in/divide", "?",
          "ZeroDivisionError: division by zero\nTraceback (most recent call last):\n  File \"lambda.py\", line 10, in "
          "work\n");
    fails(stage, "in/divide", "?", "File \"lambda.py\", line 5, in divide\n    return 1 / x\n");
    fails(stage, "in/late", "?", "RuntimeError: the run of this context is over");
    fails(stage, "in/watch", "?", "RuntimeError: watches can be registered only while the lambda loads");
    fails(stage, "in/key", "?", "ValueError: put : a bad key");
    fails(stage, "in/type", "?", "TypeError: the value is None");
    cr_assert_null(stage_get(stage, "effect", &size, &version));
    put(stage, "in/good", "?");
    stage_close(stage);
}

Test(python, an_upload_that_does_not_run_is_refused_in_pythons_words)
{
    static const struct {
        const char *text, *words;
    } bad[] = {
        {"import sluice_lambda\ndef x(:\n", "SyntaxError: invalid syntax\n  File \"lambda.py\", line 2\n"},
        {"import sluice_lambda\nraise ValueError('moo')\n", "ValueError: moo\nTraceback"},
        {"import sluice_lambda\nsluice_lambda.on_key('x')(3)\n", "TypeError: expected a function, got 3"},
        {"import sluice_lambda\nsluice_lambda.on_key('')(print)\n", "the store's own words"},
        {"import sluice_lambda, milk\n", "ModuleNotFoundError: No module named 'milk'"},
        {"import sluice_lambda\nraise SystemExit(3)\n", "SystemExit: 3"},
    };
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        cr_expect_null(stage_open_text("python", bad[i].text, "{}"));
        cr_expect_not_null(strstr(stage_error(), bad[i].words), "said \"%s\", not \"%s\"", stage_error(), bad[i].words);
    }
    cr_assert_null(stage_open("python", "{}"));
    cr_assert_not_null(strstr(stage_error(), "upload your Python source"));
}

Test(python, values_live_as_long_as_somebody_looks_at_them)
{
    struct stage *stage = python("from sluice_lambda import on_prefix\n"
                                 "held = []\n"
                                 "@on_prefix('in/')\n"
                                 "def work(event, context):\n"
                                 "    if event.key == 'in/hold': held.append(event.value[1:])\n"
                                 "    if event.key == 'in/event': held.append(event)\n"
                                 "    if event.key == 'in/look': context.put('held', held[0])\n"
                                 "    if event.key == 'in/late': held[-1].value\n"
                                 "    if event.key == 'in/drop': held.clear()\n"
                                 "    if event.key == 'in/write': event.value[0] = 1\n",
                                 "{}");
    put(stage, "in/look at it and forget", "abc");
    cr_assert_eq(stage_kept(stage), 0u);
    put(stage, "in/hold", "abc");
    cr_assert_eq(stage_kept(stage), 1u);
    put(stage, "in/look", "");
    says(stage, "held", "bc");
    put(stage, "in/event", "abc");
    cr_assert_eq(stage_kept(stage), 1u, "an object alone keeps nothing");
    fails(stage, "in/late", "?", "BufferError: the run is over, and its values are gone");
    put(stage, "in/drop", "");
    cr_assert_eq(stage_kept(stage), 0u);
    fails(stage, "in/write", "?", "cannot modify read-only memory");
    put(stage, "in/hold", "abc");
    stage_close(stage); /* lets go of what the module held */
}

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 * MS + (uint64_t)now.tv_nsec;
}

Test(python, a_run_that_does_not_end_is_ended)
{
    struct stage *stage = python("from sluice_lambda import on_prefix\n"
                                 "@on_prefix('in/')\n"
                                 "def work(event, context):\n"
                                 "    while event.key == 'in/loop': pass\n"
                                 "    caught = 0\n"
                                 "    while event.key == 'in/stubborn' and caught < 2:\n"
                                 "        try:\n"
                                 "            turns = 0\n"
                                 "            while True: turns += 1\n"
                                 "        except BaseException: caught += 1\n",
                                 "{}");
    stage_timeout(stage, 100 * MS);
    uint64_t start = now_ns();
    fails(stage, "in/loop", "?", "Deadline\nTraceback (most recent call last):\n  File \"lambda.py\", line 4, in work");
    cr_assert_geq(now_ns() - start, 100 * MS);
    put(stage, "in/stubborn", "?");
    for (int i = 0; i < 100; i++)
        put(stage, "in/quick", "?");
    stage_close(stage);
}

#ifndef __SANITIZE_ADDRESS__ /* NumPy leaks some of its own parts */
Test(python, numpy_looks_at_values_in_place)
{
    struct stage *stage = python("import numpy\n"
                                 "from sluice_lambda import on_prefix\n"
                                 "held = []\n"
                                 "@on_prefix('in/')\n"
                                 "def work(event, context):\n"
                                 "    numbers = numpy.frombuffer(event.value, dtype='<u2')\n"
                                 "    held.append(numbers)\n"
                                 "    context.put('sums', held[0] + numbers)\n",
                                 "{}");
    static const uint16_t first[] = {1, 2, 3}, second[] = {10, 20, 30};
    cr_assert_eq(stage_put(stage, "in/1", first, sizeof(first)), 0, "%s", stage_line(stage));
    cr_assert_eq(stage_put(stage, "in/2", second, sizeof(second)), 0, "%s", stage_line(stage));
    cr_assert_eq(stage_kept(stage), 2u);
    size_t size;
    uint64_t version;
    const uint16_t *sums = (const uint16_t *)(const void *)stage_get(stage, "sums", &size, &version);
    cr_assert(size == 6 && sums[0] == 11 && sums[1] == 22 && sums[2] == 33);
    stage_close(stage);
}
#endif

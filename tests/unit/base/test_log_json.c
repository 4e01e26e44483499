#include <criterion/criterion.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/log/log_capture.h"
#include "core/base/panic.h"

/* Runs `write` in a process with a JSON log, and returns the one record that it leaves. */
static json_t *record_of(void (*write)(void))
{
    char line[8192];
    FILE *file = tmpfile();
    cr_assert_not_null(file);
    const pid_t child = fork();
    if (child == 0) {
        (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        (void)dup2(fileno(file), STDERR_FILENO);
        log_set_level(LOG_LEVEL_INFO);
        log_set_json(true);
        write();
        _exit(0);
    }
    cr_assert_eq(waitpid(child, NULL, 0), child);
    const ssize_t size = pread(fileno(file), line, sizeof(line), 0);
    (void)fclose(file);
    cr_assert(size > 0 && size <= 4096 && memchr(line, '\n', (size_t)size) == line + size - 1, "%.*s", (int)size, line);
    json_t *record = json_loadb(line, (size_t)size, JSON_REJECT_DUPLICATES, NULL);
    cr_assert_not_null(record, "%.*s", (int)size, line);
    return record;
}

static const char *text_of(const json_t *record, const char *name)
{
    return json_string_value(json_object_get(record, name));
}

static void write_fields(void)
{
    LOG_INFO("shard", "group=%u key=%.*s lag=%lld id=%03d group=%u --flag=%s", 3u, 12, "a forged=\"7\"...", -5LL, 7, 4u,
             "x");
}

Test(log_json, fields_come_from_the_format_and_never_from_a_key)
{
    json_t *record = record_of(write_fields);
    json_t *expected = json_pack("{s:i, s:s, s:i, s:s}", "group", 3, "key", "a forged=\"7\"", "lag", -5, "id", "007");
    cr_assert(json_equal(json_object_get(record, "fields"), expected));
    cr_assert_str_eq(text_of(record, "message"), "group=3 key=a forged=\"7\" lag=-5 id=007 group=4 --flag=x");
    cr_assert_null(json_object_get(record, "truncated"));
    json_decref(expected);
    json_decref(record);
}

static void write_too_much(void)
{
    static char value[1500];
    memset(value, '\x01', sizeof(value) - 1);
    LOG_INFO("shard", "a=%s b=%s c=%d", value, value, 1);
}

Test(log_json, a_long_record_is_cut_and_says_so)
{
    json_t *record = record_of(write_too_much);
    cr_assert(json_is_true(json_object_get(record, "truncated")));
    cr_assert_gt(strlen(text_of(record, "message")), 500);
    json_decref(record);
}

static void panic(void)
{
    PANIC("a ring of %d bytes", 3);
}

Test(log_json, a_panic_is_an_error_record)
{
    json_t *record = record_of(panic);
    cr_assert_str_eq(text_of(record, "level"), "error");
    cr_assert_not_null(strstr(text_of(record, "message"), "a ring of 3 bytes"));
    json_decref(record);
}

static void abort_like_a_library(void)
{
    log_capture_begin(false);
    (void)fputs("free(): invalid pointer", stderr);
    abort();
}

Test(log_json, the_last_words_before_an_abort_are_kept)
{
    json_t *record = record_of(abort_like_a_library);
    cr_assert_str_eq(text_of(record, "component"), "stderr");
    cr_assert_str_eq(text_of(record, "message"), "free(): invalid pointer");
    json_decref(record);
}

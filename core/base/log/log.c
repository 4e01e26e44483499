#include "core/base/log/log.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/log/log__.h"

#define LINE_BYTES_MAX 2048

static const char *const level_names[] = {"debug", "info", "warn", "error", "none"};
static atomic_int minimum = LOG_LEVEL_INFO;

/* These change only before the program starts threads. */
static bool json;
static int log_fd = STDERR_FILENO;
static const char *program_name;
static unsigned node_id;
static struct held_line {
    struct held_line *next;
    enum log_level level;
    const char *component;
    char message[];
} * held, **held_end; /* `held_end` is NULL unless lines are being held */

void log_set_level(enum log_level level)
{
    atomic_store_explicit(&minimum, (int)level, memory_order_relaxed);
}

bool log_enabled(enum log_level level)
{
    return (int)level >= atomic_load_explicit(&minimum, memory_order_relaxed);
}

int log_level_parse(const char *text)
{
    for (int i = 0; i <= LOG_LEVEL_NONE; i++)
        if (strcasecmp(text, level_names[i]) == 0)
            return i;
    return -1;
}

/* Messages quote keys and peers' words: a line feed or an escape in them must not forge a line or drive a terminal. */
static void defuse(char *text, size_t length)
{
    for (size_t i = 0; i < length; i++) {
        unsigned char c = (unsigned char)text[i];
        if (c < 0x20 || c == 0x7f)
            text[i] = '?';
    }
}

static void write_line(const char *line, size_t size)
{
    ssize_t ignored = write(log_fd, line, size); /* there is nowhere left to report it to */
    (void)ignored;
}

static void write_text(const struct log__record *record)
{
    char line[LINE_BYTES_MAX];
    int used = snprintf(line, sizeof(line) / 2, "%s %s %s: ", record->time, record->level, record->component);
    if (used < 0)
        return;
    size_t length = (size_t)used < sizeof(line) / 2 ? (size_t)used : sizeof(line) / 2 - 1;
    const size_t room = sizeof(line) - 1 - length;
    const size_t size = record->message_size < room ? record->message_size : room;
    memcpy(line + length, record->message, size);
    length += size;
    if (size < record->message_size)
        memcpy(line + length - 3, "...", 3);
    defuse(line, length);
    line[length++] = '\n';
    write_line(line, length);
}

static void write_record(struct log__record *record, enum log_level level)
{
    char time[CLOCK_TEXT_BYTES], line[LOG__JSON_BYTES_MAX];
    clock_format_rfc3339(clock_realtime_ns(), time);
    record->time = time;
    record->level = level_names[level];
    record->program = program_name;
    record->node = node_id;
    if (json)
        write_line(line, log__encode_json(record, line));
    else
        write_text(record);
    record->time = NULL;
}

/* Returns false if the line has to be written now. */
static bool hold(enum log_level level, const char *component, const char *message)
{
    const size_t size = strlen(message) + 1;
    struct held_line *line = held_end != NULL ? malloc(sizeof(*line) + size) : NULL;
    if (line == NULL)
        return false;
    *line = (struct held_line){.level = level, .component = component};
    memcpy(line->message, message, size);
    *held_end = line;
    held_end = &line->next;
    return true;
}

void log_write(enum log_level level, const char *component, const char *format, ...)
{
    if ((int)level < atomic_load_explicit(&minimum, memory_order_relaxed) || level >= LOG_LEVEL_NONE)
        return;

    char message[LINE_BYTES_MAX];
    va_list arguments;
    va_start(arguments, format);
    const int wanted = vsnprintf(message, sizeof(message), format, arguments);
    va_end(arguments);
    if (wanted < 0 || hold(level, component, message))
        return;
    struct log__record record = {.component = component, .message = message};
    record.truncated = (size_t)wanted >= sizeof(message);
    record.message_size = record.truncated ? sizeof(message) - 1 : (size_t)wanted;
    if (json) {
        va_start(arguments, format);
        log__find_fields(&record, format, arguments);
        va_end(arguments);
    }
    write_record(&record, level);
}

void log_always(enum log_level level, const char *component, const char *text, size_t size)
{
    struct log__record record = {.component = component, .message = text, .message_size = size};
    write_record(&record, level);
}

void log_failure(const char *program, const char *message)
{
    if (json)
        log_always(LOG_LEVEL_ERROR, program, message, strlen(message));
    else
        fprintf(stderr, "%s: %s\n", program, message);
}

void log_set_json(bool enabled)
{
    json = enabled;
}

bool log_is_json(void)
{
    return json;
}

void log__set_fd(int fd)
{
    log_fd = fd;
}

static void release(void)
{
    held_end = NULL;
    while (held != NULL) {
        struct held_line *line = held;
        held = line->next;
        log_always(line->level, line->component, line->message, strlen(line->message));
        free(line);
    }
}

static void release_at_exit(int status, void *arg)
{
    (void)status, (void)arg;
    release();
}

void log_hold(void)
{
    held_end = &held;
    (void)on_exit(release_at_exit, NULL);
}

void log_begin(const char *program, unsigned node)
{
    program_name = program;
    node_id = node;
    release();
}

#include "cli/copy/report.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/text.h"

#define SHOW_NS (200 * NS_PER_MS)
/* One shard can be down while the others work, so one timeout does not stop the command. This many in a row do. */
#define UNAVAILABLE_MAX 8
#define LINE_BYTES      160

struct report {
    const struct cli_common *common;
    bool verbose, quiet, has_painter;
    pthread_t painter;
    uint64_t begun_ns;
    atomic_bool stopped;
    _Atomic int64_t moved_bytes;
    pthread_mutex_t lock; /* for the output and the fields below */
    pthread_cond_t ending;
    bool ended, found_all, painted;
    uint64_t found, found_bytes, copied[COPY_KINDS], copied_bytes, failed, unavailable_in_a_row;
    enum cli_exit code;
};

static const char *const kind_names[COPY_KINDS] = {"file", "link", "folder"};

/* --- Progress --- */

static void erase(struct report *self)
{
    if (self->painted)
        (void)fputs("\r\033[K", stderr);
    self->painted = false;
}

static void rate_text(const struct report *self, uint64_t bytes, char out[CLI_NUMBER_BYTES])
{
    cli_size_text(bytes * 1000 / ((clock_monotonic_ns() - self->begun_ns) / NS_PER_MS + 1), out);
}

static void paint(struct report *self)
{
    char moved[CLI_NUMBER_BYTES], total[CLI_NUMBER_BYTES], rate[CLI_NUMBER_BYTES], line[LINE_BYTES], share[16] = "";
    const uint64_t bytes = (uint64_t)self->moved_bytes, files = self->copied[COPY_FILE] + self->copied[COPY_LINK];
    const char *more = self->found_all ? "" : "+";
    struct winsize window = {0};
    cli_size_text(bytes, moved);
    cli_size_text(self->found_bytes, total);
    rate_text(self, bytes, rate);
    if (self->found_all && self->found_bytes > 0 && bytes <= self->found_bytes)
        (void)snprintf(share, sizeof(share), " (%u%%)", (unsigned)(bytes * 100 / self->found_bytes));
    (void)snprintf(line, sizeof(line), "%llu of %llu%s files, %s of %s%s%s, %s/s", (unsigned long long)files,
                   (unsigned long long)self->found, more, moved, total, more, share, rate);
    /* A line that wraps cannot be erased. */
    const int width = ioctl(STDERR_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_col > 0 ? window.ws_col : LINE_BYTES;
    (void)fprintf(stderr, "\r%.*s\033[K", width - 1, line);
    self->painted = true;
}

static void *keep_painting(void *arg)
{
    struct report *self = arg;
    pthread_mutex_lock(&self->lock);
    do {
        struct timespec now; /* not clock_monotonic_ns, which runs ahead of this clock after a suspend */
        (void)clock_gettime(CLOCK_MONOTONIC, &now);
        const uint64_t next = (uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec + SHOW_NS;
        const struct timespec until = {.tv_sec = (time_t)(next / NS_PER_S), .tv_nsec = (long)(next % NS_PER_S)};
        paint(self);
        if (!self->ended)
            (void)pthread_cond_clockwait(&self->ending, &self->lock, CLOCK_MONOTONIC, &until);
    } while (!self->ended);
    erase(self);
    pthread_mutex_unlock(&self->lock);
    return NULL;
}

struct report *report_create(const struct cli_common *common, bool verbose, bool quiet)
{
    struct report *self = cli_must(malloc(sizeof(*self)));
    *self = (struct report){.common = common, .verbose = verbose, .quiet = quiet, .begun_ns = clock_monotonic_ns()};
    pthread_mutex_init(&self->lock, NULL);
    pthread_cond_init(&self->ending, NULL);
    self->has_painter =
        !quiet && isatty(STDERR_FILENO) != 0 && pthread_create(&self->painter, NULL, keep_painting, self) == 0;
    return self;
}

void report_found(struct report *self, uint64_t size)
{
    pthread_mutex_lock(&self->lock);
    self->found++;
    self->found_bytes += size;
    pthread_mutex_unlock(&self->lock);
}

void report_found_all(struct report *self)
{
    pthread_mutex_lock(&self->lock);
    self->found_all = true;
    pthread_mutex_unlock(&self->lock);
}

void report_moved(struct report *self, int64_t bytes)
{
    self->moved_bytes += bytes;
}

/* --- Results --- */

/* A local name can have any bytes. Control characters, and the high bytes of text that is not UTF-8, become \xNN. */
static const char *escape(const char *text, struct bytes *out)
{
    const bool utf8 = text_utf8_valid(text, strlen(text));
    for (const unsigned char *at = (const unsigned char *)text; *at != '\0'; at++) {
        const bool plain = *at >= 0x20 && *at != 0x7f && (*at < 0x80 || utf8);
        cli_must_status(plain ? bytes_append(out, at, 1) : bytes_printf(out, "\\x%02x", *at));
    }
    return cli_text(out);
}

static void print_json_take(json_t *line)
{
    cli_print_json(cli_must(line));
    json_decref(line);
    (void)fflush(stdout);
}

void report_copied(struct report *self, enum copy_kind kind, const char *source, const char *target, uint64_t size)
{
    struct bytes from = {0}, to = {0};
    pthread_mutex_lock(&self->lock);
    self->copied[kind]++;
    self->copied_bytes += size;
    if (kind != COPY_FOLDER) /* a local folder says nothing about the store */
        self->unavailable_in_a_row = 0;
    if (self->common->json) {
        erase(self);
        print_json_take(json_pack("{ss ss ss sI}", "type", kind_names[kind], "source", escape(source, &from), "target",
                                  escape(target, &to), "size", (json_int_t)size));
    } else if (self->verbose) {
        erase(self);
        cli_printf(stdout, "%s -> %s\n", escape(source, &from), escape(target, &to));
        (void)fflush(stdout);
    }
    pthread_mutex_unlock(&self->lock);
    bytes_free(&to);
    bytes_free(&from);
}

void report_failed(struct report *self, enum cli_exit code, const char *path, const char *message)
{
    struct bytes name = {0}, text = {0};
    const char *shown_name = escape(path, &name), *shown_text = escape(message, &text);
    pthread_mutex_lock(&self->lock);
    self->failed++;
    self->code = self->code == CLI_OK || self->code == code ? code : CLI_ERROR;
    if (code == CLI_UNAVAILABLE && ++self->unavailable_in_a_row >= UNAVAILABLE_MAX)
        self->stopped = true;
    erase(self);
    cli_complain(self->common, "%s: %s", shown_name, shown_text);
    if (self->common->json)
        print_json_take(json_pack("{ss ss ss}", "type", "error", "path", shown_name, "message", shown_text));
    pthread_mutex_unlock(&self->lock);
    bytes_free(&text);
    bytes_free(&name);
}

void report_stop(struct report *self)
{
    self->stopped = true;
}

bool report_stopped(const struct report *self)
{
    return self->stopped;
}

/* --- The summary --- */

static void summarize_json(const struct report *self, double seconds, uint64_t at_ns)
{
    json_t *line =
        cli_must(json_pack("{ss sI sI sI sI sI sb sf}", "type", "summary", "files", (json_int_t)self->copied[COPY_FILE],
                           "links", (json_int_t)self->copied[COPY_LINK], "folders",
                           (json_int_t)self->copied[COPY_FOLDER], "bytes", (json_int_t)self->copied_bytes, "failed",
                           (json_int_t)self->failed, "stopped", (int)self->stopped, "seconds", seconds));
    if (at_ns != 0)
        (void)json_object_set_new(line, "at_ns", json_sprintf("%llu", (unsigned long long)at_ns));
    print_json_take(line);
}

static void summarize_text(const struct report *self, double seconds)
{
    char size[CLI_NUMBER_BYTES], rate[CLI_NUMBER_BYTES];
    cli_size_text(self->copied_bytes, size);
    rate_text(self, self->copied_bytes, rate);
    (void)fputs("copied ", stderr);
    for (size_t kind = 0; kind < COPY_KINDS; kind++)
        if (kind == COPY_FILE || self->copied[kind] > 0)
            (void)fprintf(stderr, "%llu %s%s, ", (unsigned long long)self->copied[kind], kind_names[kind],
                          self->copied[kind] == 1 ? "" : "s");
    (void)fprintf(stderr, "%s in %.1f s (%s/s)", size, seconds, rate);
    if (self->failed > 0)
        (void)fprintf(stderr, "; %llu failed", (unsigned long long)self->failed);
    (void)fputs(self->stopped ? "; stopped without trying the rest\n" : "\n", stderr);
}

int report_destroy(struct report *self, uint64_t at_ns)
{
    const uint64_t elapsed_ms = (clock_monotonic_ns() - self->begun_ns) / NS_PER_MS;
    const double seconds = (double)elapsed_ms / 1000;
    const enum cli_exit code = self->code;
    const bool copied_any = self->copied[COPY_FILE] + self->copied[COPY_LINK] + self->copied[COPY_FOLDER] > 0;
    pthread_mutex_lock(&self->lock);
    self->ended = true;
    pthread_cond_signal(&self->ending);
    pthread_mutex_unlock(&self->lock);
    if (self->has_painter)
        pthread_join(self->painter, NULL);
    if (self->common->json)
        summarize_json(self, seconds, at_ns);
    else if (!self->quiet && (copied_any || self->failed != 1))
        summarize_text(self, seconds);
    pthread_cond_destroy(&self->ending);
    pthread_mutex_destroy(&self->lock);
    free(self);
    return (int)code;
}

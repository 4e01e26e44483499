#include "cli/objects/large.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/remote/remote.h"
#include "core/base/clock.h"
#include "protocol/wire.h"

#define PART_BYTES (4 * SLUICE_CHUNK_BYTES)
#define SHOW_NS    (200 * NS_PER_MS)

/* --- Progress --- */

struct progress {
    const char *verb;
    uint64_t total; /* 0: not known */
    uint64_t done, begun_ns, shown_ns;
};

static void progress_show(struct progress *self, uint64_t done, bool last)
{
    char size[CLI_NUMBER_BYTES], total[CLI_NUMBER_BYTES], rate[CLI_NUMBER_BYTES];
    uint64_t now = clock_monotonic_ns();
    self->done = done;
    if ((!last && now < self->shown_ns + SHOW_NS) || isatty(STDERR_FILENO) == 0)
        return;
    self->shown_ns = now;
    cli_size_text(done, size);
    cli_size_text(self->total, total);
    cli_size_text(done * 1000 / ((now - self->begun_ns) / NS_PER_MS + 1), rate);
    (void)fprintf(stderr, "\r%s %s", self->verb, size);
    if (self->total != 0)
        (void)fprintf(stderr, " of %s (%u%%)", total, (unsigned)(done * 100 / self->total));
    (void)fprintf(stderr, ", %s/s      %s", rate, last ? "\n" : "");
}

/* --- Uploads --- */

struct upload {
    const struct cli_common *common;
    const char *key, *name;
    FILE *file;
    struct bytes read; /* from the file */
    struct remote remote;
    struct remote_upload stored;
    int code; /* of the last request */
    struct progress progress;
};

/* Reads until there are `size` bytes, or the file ends. False after a complaint. */
static bool fill(struct upload *self, size_t size)
{
    while (self->read.size < size && !feof(self->file)) {
        size_t step = size - self->read.size < (1u << 20) ? size - self->read.size : 1u << 20;
        cli_must_status(bytes_reserve(&self->read, step));
        self->read.size += fread(self->read.data + self->read.size, 1, step, self->file);
        if (ferror(self->file)) {
            cli_complain(self->common, "%s cannot be read: %s", self->name, strerror(errno));
            return false;
        }
    }
    return true;
}

static bool on_moved(void *arg, uint64_t sent, uint64_t received)
{
    struct upload *self = arg;
    (void)received;
    progress_show(&self->progress, self->stored.offset + sent, false);
    return true;
}

static int send_request(void *arg, struct http_request *request, struct http_answer *answer)
{
    struct upload *self = arg;
    request->repeatable = true;
    request->resumes = self->stored.id[0] != '\0';
    request->moved = request->body != NULL ? on_moved : NULL;
    request->arg = self;
    self->code = http_call(self->common, request, answer);
    self->remote.down = self->code == CLI_UNAVAILABLE;
    return self->code == CLI_OK ? 0 : EIO;
}

static int send_parts(struct upload *self)
{
    const struct remote_write write = {.key = self->key};
    int code = CLI_OK;
    self->remote = (struct remote){.common = self->common, .send = send_request, .arg = self};
    for (size_t taken = 0; code == CLI_OK;) {
        if (self->read.size - taken < PART_BYTES) {
            self->read.size -= taken;
            if (taken > 0)
                memmove(self->read.data, self->read.data + taken, self->read.size);
            taken = 0;
            code = fill(self, PART_BYTES) ? CLI_OK : CLI_ERROR;
        }
        size_t size = self->read.size - taken < PART_BYTES ? self->read.size - taken : PART_BYTES;
        if (code != CLI_OK || size == 0)
            break;
        if (remote_upload_part(&self->remote, &write, &self->stored, self->read.data + taken, -1, size) != 0)
            code = self->remote.down ? CLI_UNAVAILABLE : self->code != CLI_OK ? self->code : CLI_ERROR;
        taken += size;
    }
    if (self->progress.shown_ns != 0)
        progress_show(&self->progress, self->stored.offset, true);
    if (code == CLI_OK && self->progress.total != 0 && self->stored.offset != self->progress.total) {
        cli_complain(self->common, "%s changed its size while it was read; nothing was written", self->name);
        code = CLI_ERROR;
    }
    return code;
}

/* What is left of a regular file; 0 for anything else. */
static uint64_t size_left(FILE *file)
{
    struct stat about;
    off_t at = ftello(file);
    bool known = fstat(fileno(file), &about) == 0 && S_ISREG(about.st_mode) && at >= 0 && about.st_size > at;
    return known ? (uint64_t)(about.st_size - at) : 0;
}

int large_put(const struct cli_common *common, const char *key, FILE *file, const char *name,
              struct http_request *request, struct http_answer *answer)
{
    const uint64_t size = size_left(file);
    struct upload self = {.common = common, .key = key, .name = name, .file = file};
    struct bytes path = {0};
    int code = CLI_OK;
    self.progress = (struct progress){
        .verb = "uploaded", .total = size > WIRE_VALUE_BYTES_MAX ? size : 0, .begun_ns = clock_monotonic_ns()};
    cli_must_status(bytes_printf(&path, "%s", request->path));
    if (size > SLUICE_LARGE_BYTES_MAX) {
        cli_complain(common, "%s has %llu bytes; a value is limited to 16 GiB", name, (unsigned long long)size);
        code = CLI_ERROR;
    } else if (size <= WIRE_VALUE_BYTES_MAX && !fill(&self, WIRE_VALUE_BYTES_MAX + 1)) {
        code = CLI_ERROR;
    } else if (request->bad_header == NULL && (size > WIRE_VALUE_BYTES_MAX || self.read.size > WIRE_VALUE_BYTES_MAX)) {
        code = send_parts(&self);
        if (code != CLI_OK)
            remote_upload_abort(&self.remote, key, &self.stored);
        remote_upload_query(&self.stored, &path);
        self.read.size = 0;
        request->resumes = true;
        request->uploaded = self.stored.offset;
    }
    request->path = cli_text(&path);
    request->body = cli_text(&self.read);
    request->body_size = self.read.size;
    if (code == CLI_OK)
        code = http_call(common, request, answer);
    curl_slist_free_all(request->headers);
    *request = (struct http_request){0};
    bytes_free(&path);
    bytes_free(&self.read);
    return code;
}

/* --- Downloads --- */

struct download {
    const struct cli_common *common;
    struct http_request given;
    struct http_answer *first, *rest;
    bool checks; /* `rest` has just begun */
    bool failed; /* the sink has said why */
    uint64_t done, total;
    struct progress progress;
};

static uint64_t header_number(const struct http_answer *answer, const char *name, const char *before)
{
    const char *text = http_header(answer, name);
    return text != NULL && strncmp(text, before, strlen(before)) == 0 ? strtoull(text + strlen(before), NULL, 10) : 0;
}

static bool on_data(void *arg, const char *data, size_t size)
{
    struct download *self = arg;
    if (self->done == 0)
        self->progress.total = self->total = header_number(self->first, "Content-Length", "");
    if (self->checks) {
        const char *tag = http_header(self->rest, "ETag");
        self->checks = false;
        self->failed = tag == NULL || strcmp(tag, http_header(self->first, "ETag")) != 0 ||
                       header_number(self->rest, "Content-Length", "") != self->total - self->done;
        if (self->failed)
            cli_complain(self->common, "%s: the version that was being read is no longer kept", self->given.what);
    }
    self->failed = self->failed || !self->given.sink(self->given.arg, data, size);
    self->done += size;
    if (self->total > WIRE_VALUE_BYTES_MAX)
        progress_show(&self->progress, self->done, self->done == self->total);
    return !self->failed;
}

static int get_rest(struct download *self, const char *key)
{
    char range[2 * CLI_NUMBER_BYTES + 8];
    struct bytes path = {0};
    struct http_answer answer = {0};
    const uint64_t first = header_number(self->first, "Content-Range", "bytes ");
    cli_key_path(&path, "/v1/objects/", key);
    cli_query(&path, "version", http_header(self->first, "Sluice-Version"));
    struct http_request request = {
        .method = "GET", .path = cli_text(&path), .what = key, .sink = on_data, .arg = self, .resumes = true};
    const uint64_t from = first + self->done, last = first + self->total - 1;
    (void)snprintf(range, sizeof(range), "bytes=%llu-%llu", (unsigned long long)from, (unsigned long long)last);
    http_add(self->common, &request, "Range", range);
    cli_complain(self->common, "%s: continuing at byte %llu", key, (unsigned long long)self->done);
    self->rest = &answer;
    self->checks = true;
    int code = http_call(self->common, &request, &answer);
    self->rest = NULL;
    if (answer.status == 500 && code == CLI_ERROR) { /* the caller may want to know why */
        const struct http_answer replaced = *self->first;
        *self->first = answer;
        answer = replaced;
    }
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

int large_get(const struct cli_common *common, const char *key, struct http_request *request,
              struct http_answer *answer)
{
    struct download self = {.common = common,
                            .given = *request,
                            .first = answer,
                            .progress = {.verb = "downloaded", .begun_ns = clock_monotonic_ns()}};
    request->sink = on_data;
    request->arg = &self;
    int code = http_call(common, request, answer);
    *request = self.given;
    request->headers = NULL;
    bool resumable = self.total > WIRE_VALUE_BYTES_MAX && http_header(answer, "ETag") != NULL &&
                     http_header(answer, "Sluice-Version") != NULL;
    for (uint64_t before = 0; code == CLI_UNAVAILABLE && resumable && self.done > before && self.done < self.total;) {
        before = self.done;
        code = get_rest(&self, key);
    }
    return code;
}

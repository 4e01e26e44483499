/* Metadata, ranges, listings and histories. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/common/labels.h"
#include "cli/remote/request__.h"
#include "core/base/clock.h"

#define PAGE_ENTRIES 5000u

static uint64_t header_number(const struct http_answer *answer, const char *name)
{
    const char *text = http_header(answer, name);
    return text != NULL ? strtoull(text, NULL, 10) : 0;
}

static uint64_t header_time(const struct http_answer *answer, const char *name)
{
    const char *text = http_header(answer, name);
    uint64_t time = 0;
    return text != NULL && clock_parse(text, strlen(text), &time) ? time : 0;
}

static struct remote_object object_of_headers(const struct http_answer *answer)
{
    const char *tag = http_header(answer, "ETag"), *type = http_header(answer, "Content-Type");
    const char *encoding = http_header(answer, "Content-Encoding"), *header = http_header(answer, "Sluice-Labels");
    json_t *labels = header != NULL ? cli_labels_json(header) : NULL;
    struct remote_object object = {
        .version = header_number(answer, "Sluice-Version"),
        .epoch = tag != NULL && strchr(tag, '.') != NULL ? strtoull(tag + strspn(tag, "W/\""), NULL, 10) : 0,
        .size = header_number(answer, "Content-Length"),
        .time_ns = header_time(answer, "Sluice-Time"),
        .event_ns = header_time(answer, "Sluice-Object-Time"),
        .type = cli_must(strdup(type != NULL && strchr(type, '/') != NULL ? type : "application/octet-stream")),
        .encoding = encoding != NULL ? cli_must(strdup(encoding)) : NULL,
        .labels = remote__labels_text(labels),
    };
    object.event_ns = object.event_ns != 0 ? object.event_ns : object.time_ns;
    json_decref(labels);
    return object;
}

int remote_stat(struct remote *self, const char *key, uint64_t at_ns, uint64_t version, struct remote_object *out)
{
    struct remote__call call;
    remote__begin(&call, "HEAD", "/v1/objects/", key);
    if (version != 0)
        remote__query_number(&call, "version", version);
    else if (at_ns != 0)
        remote__query_number(&call, "at", at_ns);
    int error = remote__send(self, &call);
    *out = error == 0 ? object_of_headers(&call.answer) : (struct remote_object){0};
    if (error == ENOENT)
        out->version = header_number(&call.answer, "Sluice-Version");
    remote__end(&call);
    return error;
}

/* --- Ranges --- */

struct range {
    const struct remote_object *object;
    uint64_t offset, end;
    uint8_t *memory; /* or NULL for `fd` */
    int fd;
    bool checked;
};

/* After a restore or a pool's removal, the version's number can belong to another value. */
static bool is_the_range(const struct range *range, const struct http_answer *answer)
{
    const char *given = http_header(answer, "Content-Range");
    uint64_t first = given != NULL && strncmp(given, "bytes ", 6) == 0 ? strtoull(given + 6, NULL, 10) : 0;
    return header_time(answer, "Sluice-Time") == range->object->time_ns && first == range->offset;
}

static bool on_data(void *arg, const char *data, size_t size)
{
    struct remote__call *call = arg;
    struct range *range = call->arg;
    if (size > range->end - range->offset || (!range->checked && !is_the_range(range, &call->answer))) {
        call->failed = ESTALE;
        return false;
    }
    range->checked = true;
    if (call->remote->received != NULL)
        call->remote->received(call->remote->arg, size);
    if (range->memory != NULL) {
        memcpy(range->memory, data, size);
        range->memory += size;
        range->offset += size;
        return true;
    }
    for (size_t done = 0; done < size;) {
        ssize_t written = pwrite(range->fd, data + done, size - done, (off_t)range->offset);
        if (written < 0) {
            call->failed = errno;
            return false;
        }
        done += (size_t)written;
        range->offset += (size_t)written;
    }
    return true;
}

static int read_range(struct remote *self, const char *key, struct range *range)
{
    int error = 0;
    while (error == 0 && range->offset < range->end) {
        char header[2 * CLI_NUMBER_BYTES + 8];
        struct remote__call call;
        const uint64_t before = range->offset;
        remote__begin(&call, "GET", "/v1/objects/", key);
        remote__query_number(&call, "version", range->object->version);
        (void)snprintf(header, sizeof(header), "bytes=%llu-%llu", (unsigned long long)range->offset,
                       (unsigned long long)range->end - 1);
        http_add(self->common, &call.request, "Range", header);
        call.request.sink = on_data;
        call.arg = range;
        range->checked = false;
        error = remote__send(self, &call);
        if (error == ENOENT || call.failed == ESTALE) {
            cli_complain(self->common, "%s: the store no longer has version %llu", key,
                         (unsigned long long)range->object->version);
            error = ESTALE;
        } else if (call.failed != 0) {
            cli_complain(self->common, "%s cannot be written to a local file: %s", key, strerror(error));
        } else if (error == 0 || error == EAGAIN) {
            error = range->offset > before ? 0 : EIO;
        }
        remote__end(&call);
    }
    return error;
}

int remote_read(struct remote *self, const char *key, const struct remote_object *object, uint64_t offset, size_t size,
                void *out)
{
    return read_range(self, key,
                      &(struct range){.object = object, .offset = offset, .end = offset + size, .memory = out});
}

int remote_download(struct remote *self, const char *key, const struct remote_object *object, uint64_t offset,
                    uint64_t end, int fd)
{
    return read_range(self, key, &(struct range){.object = object, .offset = offset, .end = end, .fd = fd});
}

/* --- Pages --- */

static int each_object(const json_t *objects, remote_each each, void *arg)
{
    int error = 0;
    for (size_t i = 0; error == 0 && i < json_array_size(objects); i++) {
        const json_t *entry = json_array_get(objects, i);
        const char *key = json_string_value(json_object_get(entry, "key"));
        if (key == NULL || json_is_true(json_object_get(entry, "deleted")))
            continue;
        struct remote_object object = remote_object_from_json(entry);
        error = each(arg, key, &object);
        remote_object_free(&object);
    }
    return error;
}

static int each_prefix(const json_t *prefixes, remote_each each, void *arg)
{
    int error = 0;
    for (size_t i = 0; error == 0 && i < json_array_size(prefixes); i++) {
        const json_t *entry = json_array_get(prefixes, i);
        if (json_string_length(entry) == 0)
            continue;
        char *key = cli_must(strndup(json_string_value(entry), json_string_length(entry) - 1));
        error = each(arg, key, NULL);
        free(key);
    }
    return error;
}

static int each_gap(const json_t *gaps, json_t *named, struct remote_listing *listing, void *arg)
{
    int error = 0;
    for (size_t i = 0; error == 0 && i < json_array_size(gaps); i++) {
        const char *pool = json_string_value(json_object_get(json_array_get(gaps, i), "pool"));
        if (pool == NULL || strlen(pool) <= strlen(listing->prefix) || json_object_get(named, pool) != NULL)
            continue;
        json_object_set_new(named, pool, json_true());
        listing->lacking = true;
        error = listing->lost != NULL ? listing->lost(arg, pool) : 0;
    }
    return error;
}

/* Replaces `*page` with the page that follows it, or with the first one. Ends the call. */
static int next_page(struct remote *self, struct remote__call *call, unsigned limit, json_t **page)
{
    remote__query_number(call, "limit", limit);
    cli_query(&call->path, "cursor", json_string_value(json_object_get(*page, "cursor")));
    json_decref(*page);
    int error = remote__send_json(self, call, page);
    remote__end(call);
    return error;
}

static int next_listing_page(struct remote *self, const struct remote_listing *listing, json_t **page)
{
    struct remote__call call;
    remote__begin(&call, "GET", "/v1/objects", NULL);
    call.request.what = listing->prefix[0] != '\0' ? listing->prefix : NULL;
    cli_query(&call.path, "prefix", listing->prefix);
    cli_query(&call.path, "delimiter", listing->grouped ? "/" : NULL);
    cli_query(&call.path, "gaps", listing->partial ? "true" : NULL);
    if (listing->at_ns != 0 && *page == NULL)
        remote__query_number(&call, "at", listing->at_ns);
    return next_page(self, &call, listing->limit != 0 ? listing->limit - (unsigned)listing->count : PAGE_ENTRIES, page);
}

int remote_list(struct remote *self, struct remote_listing *listing, remote_each each, void *arg)
{
    const bool timed = listing->at_ns != 0;
    json_auto_t *named = cli_must(json_object());
    json_t *page = NULL;
    int error;
    listing->count = 0;
    do {
        error = next_listing_page(self, listing, &page);
        const json_t *objects = json_object_get(page, "objects"), *prefixes = json_object_get(page, "prefixes");
        const char *at = json_string_value(json_object_get(page, "at_ns"));
        if (at != NULL)
            listing->at_ns = strtoull(at, NULL, 10);
        if (error == 0 && each != NULL)
            error = each_object(objects, each, arg);
        if (error == 0 && each != NULL)
            error = each_prefix(prefixes, each, arg);
        if (error == 0 && timed)
            error = each_gap(json_object_get(page, "gaps"), named, listing, arg);
        listing->count += json_array_size(objects) + json_array_size(prefixes);
        listing->more = json_is_string(json_object_get(page, "cursor"));
    } while (error == 0 && listing->more && (listing->limit == 0 || listing->count < listing->limit));
    json_decref(page);
    return error;
}

int remote_history(struct remote *self, const char *key, remote_each each, void *arg)
{
    json_t *page = NULL;
    int error;
    do {
        struct remote__call call;
        remote__begin(&call, "GET", "/v1/history/", key);
        error = next_page(self, &call, PAGE_ENTRIES, &page);
        if (error == 0)
            error = each_object(json_object_get(page, "versions"), each, arg);
    } while (error == 0 && json_is_string(json_object_get(page, "cursor")));
    json_decref(page);
    return error;
}

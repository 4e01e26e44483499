#include "cli/table/keys.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "cli/common/http.h"
#include "cli/table/readings.h"
#include "protocol/text/json_members.h"

struct import_key {
    UT_hash_handle hh;
    uint64_t rows, previous_ns;
    uint64_t oldest_ns; /* in the store, if it has removed earlier versions; else 0 */
    bool asked, has_shape, is_bare;
    bool has_oldest; /* the file has a row at that time, so its earlier rows were imported before */
    char name[];
};

/* A key that is absent, or that the token may only write, gives no page and no error. Frees the path. */
static int get_page(struct import_keys *self, struct bytes *path, json_t **page, bool *gone)
{
    struct http_answer answer = {0};
    cli_query(path, "limit", "1");
    struct http_request request = {.method = "GET", .path = cli_text(path), .quiet = {403, 404, 410}};
    const int code = http_call(self->common, &request, &answer);
    *page = code == CLI_OK ? json_loads(cli_text(&answer.body), 0, NULL) : NULL;
    const char *time = http_header(&answer, "Sluice-Time");
    if (time != NULL && self->began[0] == '\0')
        (void)snprintf(self->began, sizeof(self->began), "%s", time);
    *gone = answer.status == 410;
    const bool expected = *gone || answer.status == 403 || answer.status == 404;
    http_answer_free(&answer);
    bytes_free(path);
    return expected ? CLI_OK : code;
}

int import_keys_begin(struct import_keys *self, const char *prefix)
{
    struct bytes path = {0};
    json_auto_t *page = NULL;
    bool gone = false;
    append_text(&path, "/v1/objects");
    cli_query(&path, "prefix", prefix);
    const int code = get_page(self, &path, &page, &gone);
    self->asks_store = page == NULL || json_array_size(json_object_get(page, "objects")) > 0;
    return code;
}

static int get_history(struct import_keys *self, const char *key, const char *from, json_t **page, bool *gone)
{
    struct bytes path = {0};
    cli_key_path(&path, "/v1/history/", key);
    cli_query(&path, "clock", "object");
    cli_query(&path, "from", from);
    return get_page(self, &path, page, gone);
}

static int ask_oldest(struct import_keys *self, struct import_key *key)
{
    json_auto_t *whole = NULL, *retained = NULL;
    const char *time = "0";
    bool gone = false;
    int code = get_history(self, key->name, "1ns", &whole, &gone);
    if (gone)
        code = get_history(self, key->name, NULL, &retained, &gone);
    (void)json_unpack(retained, "{s:[{s:s}]}", "versions", "object_time_ns", &time);
    key->oldest_ns = strtoull(time, NULL, 10);
    key->asked = true;
    return code;
}

static struct import_key *find(const struct import_keys *self, const char *name, size_t size)
{
    struct import_key *key = NULL;
    HASH_FIND(hh, self->table, name, (unsigned)size, key);
    return key;
}

static struct import_key *find_or_add(struct import_keys *self, const char *name)
{
    const size_t size = strlen(name);
    struct import_key *key = find(self, name, size);
    if (key == NULL) {
        key = cli_must(calloc(1, sizeof(*key) + size + 1));
        memcpy(key->name, name, size);
        HASH_ADD_KEYPTR(hh, self->table, key->name, (unsigned)size, key);
    }
    return key;
}

int import_keys_is_bare(struct import_keys *self, const char *name, uint64_t time_ns, bool *out)
{
    struct import_key *key = find_or_add(self, name);
    int code = CLI_OK;
    if (!key->has_shape) {
        struct readings found = {0};
        code = readings_fetch(&found, self->common, name, 0, time_ns, 1);
        if (code == CLI_OK && found.count == 0)
            code = readings_fetch(&found, self->common, name, 0, INT64_MAX, 1);
        key->has_shape = true;
        key->is_bare =
            found.count > 0 && found.items->size > 0 && !readings_is_object(readings_value(&found, found.items));
        readings_deinit(&found);
    }
    *out = key->is_bare;
    return code;
}

int import_keys_add_row(struct import_keys *self, const char *name, uint64_t time_ns)
{
    struct import_key *key = find_or_add(self, name);
    if (key->rows == 0) {
        key->rows = 1;
        key->previous_ns = time_ns;
        return CLI_OK;
    }
    if (++key->rows > (self->longest != NULL ? self->longest->rows : 0))
        self->longest = key;
    const int code = self->asks_store && !key->asked ? ask_oldest(self, key) : CLI_OK;
    key->has_oldest |= key->oldest_ns == time_ns || key->oldest_ns == key->previous_ns;
    self->has_removed |= key->has_oldest;
    self->rises += time_ns > key->previous_ns;
    self->falls += time_ns < key->previous_ns;
    key->previous_ns = time_ns;
    return code;
}

/* A record begins with its key and its time. */
static bool is_removed(const struct import_keys *self, struct json_text record, struct bytes *scratch)
{
    struct json_members members = {.rest = record};
    (void)json_members_next(&members);
    const struct json_text name = decode_string(members.value, scratch);
    const struct import_key *key = find(self, name.data, name.size);
    (void)json_members_next(&members);
    return key->has_oldest && strtoull(members.value.data + 1, NULL, 10) < key->oldest_ns;
}

uint64_t import_keys_drop_removed(const struct import_keys *self, struct bytes *body)
{
    struct bytes scratch = {0};
    uint64_t dropped = 0;
    size_t kept = 0;
    if (!self->has_removed)
        return 0;
    for (size_t at = 0, size = 0; at < body->size; at += size) {
        const char *record = (const char *)body->data + at;
        size = (size_t)((const char *)memchr(record, '\n', body->size - at) - record) + 1;
        if (is_removed(self, (struct json_text){record, size}, &scratch)) {
            dropped++;
        } else {
            memmove(body->data + kept, record, size);
            kept += size;
        }
    }
    body->size = kept;
    bytes_free(&scratch);
    return dropped;
}

const char *import_keys_overtaken(struct import_keys *self)
{
    struct bytes path = {0};
    json_auto_t *page = NULL;
    bool gone = false;
    if (self->longest == NULL || self->began[0] == '\0')
        return NULL;
    cli_key_path(&path, "/v1/history/", self->longest->name);
    cli_query(&path, "from", self->began);
    return get_page(self, &path, &page, &gone) == CLI_OK && gone ? self->longest->name : NULL;
}

void import_keys_deinit(struct import_keys *self)
{
    struct import_key *key = self->table;
    HASH_CLEAR(hh, self->table);
    for (struct import_key *next; key != NULL; key = next) {
        next = key->hh.next;
        free(key);
    }
}

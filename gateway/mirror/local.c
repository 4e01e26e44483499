#include "gateway/mirror/local__.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/base/text.h"

#define CALL_MS_MAX 10000u

void local__set_error(struct local_store *self, enum sluice_status status, const char *format, ...)
{
    char why[MIRROR_WHY_BYTES]; /* an argument may be self->why */
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(why, sizeof(why), format, arguments);
    va_end(arguments);
    /* It goes into JSON and logs, and may have a shortened key or another server's text. */
    size_t size = strlen(why);
    bool valid = text_utf8_valid(why, size);
    for (size_t i = 0; i < size; i++)
        if ((unsigned char)why[i] < ' ' || (!valid && (unsigned char)why[i] > '~'))
            why[i] = '?';
    memcpy(self->why, why, size + 1);
    self->status = status;
}

bool local__connect(struct local_store *self)
{
    if (self->client == NULL && sluice_open(&self->options, &self->client) != SLUICE_OK)
        return local__fail(self, SLUICE_UNAVAILABLE, "the gateway cannot open another connection to the nodes");
    sluice_show_all_marks(self->client);
    struct sluice_answer *answer = NULL;
    const struct sluice_call call = local__call(self);
    sluice__map_change(self->client, &call, NULL, LOCAL_KEEP(answer));
    return local__finish(self, &answer);
}

void local__close(struct local_store *self)
{
    if (self->client != NULL)
        sluice_close(self->client);
    self->client = NULL;
}

bool local__has_time(struct local_store *self)
{
    if (atomic_load(self->stop))
        return local__fail(self, SLUICE_UNAVAILABLE, "the gateway is stopping; try again");
    return clock_monotonic_ns() < self->deadline_ns ||
           local__fail(self, SLUICE_DEADLINE, "the request did not finish within its timeout");
}

void local__begin_step(struct local_store *self)
{
    self->deadline_ns = clock_monotonic_ns() + STEP_TIMEOUT_S * NS_PER_S;
}

struct sluice_call local__call(const struct local_store *self)
{
    uint64_t now = clock_monotonic_ns();
    uint64_t left_ms = now >= self->deadline_ns || atomic_load(self->stop) ? 0 : (self->deadline_ns - now) / NS_PER_MS;
    return (struct sluice_call){
        .timeout_ms = (uint32_t)MIN(left_ms + 1, CALL_MS_MAX), .after_ns = self->after_ns, .admin = true};
}

bool local__await(struct local_store *self, struct sluice_answer **answer)
{
    sluice_await(self->client, answer);
    return (*answer)->status == SLUICE_OK || local__fail(self, (*answer)->status, "%s", (*answer)->detail);
}

bool local__finish(struct local_store *self, struct sluice_answer **answer)
{
    bool good = local__await(self, answer);
    sluice_answer_free(*answer);
    *answer = NULL;
    return good;
}

void local__get(struct local_store *self, const struct sluice_object *object, struct sluice_get get,
                struct sluice_answer **answer)
{
    get.call = local__call(self);
    get.key = object->key;
    get.key_size = object->key_size;
    *answer = NULL;
    sluice_get(self->client, &get, LOCAL_KEEP(*answer));
}

bool local__change_map(struct local_store *self, json_t *change)
{
    if (change == NULL)
        return local__no_memory(self);
    struct sluice_answer *answer = NULL;
    const struct sluice_call call = local__call(self);
    sluice__map_change(self->client, &call, change, LOCAL_KEEP(answer));
    return local__finish(self, &answer);
}

bool local__find_end(struct local_store *self, const char *name, struct map_mirror *out)
{
    const struct map *map = sluice__map(self->client);
    const struct map_mirror *end = mirror_find(map, name);
    for (size_t i = 0; end == NULL && i < map->mirror_count; i++)
        if (strncmp(map->mirrors[i].name, name, strlen(name)) == 0 && map->mirrors[i].name[strlen(name)] == '@')
            return local__fail(self, SLUICE_NOT_FOUND, "there is no mirror %s; another cluster's has an ID, as in %s",
                               name, map->mirrors[i].name);
    if (end == NULL)
        return local__fail(self, SLUICE_NOT_FOUND, "there is no mirror %.64s", name);
    *out = *end;
    json_incref(out->document);
    return true;
}

bool local__has_end(struct local_store *self, const struct map_mirror *end)
{
    const struct map_mirror *current = mirror_find(sluice__map(self->client), end->name);
    return (current != NULL && current->id == end->id) || local__fail(self, SLUICE_CONFLICT, "the mirror was removed");
}

uint64_t local__history(const struct local_store *self, const struct map_mirror *end)
{
    const struct map *map = sluice__map(self->client);
    uint32_t first = crc32c(&map->history.id, sizeof(map->history.id)), hash = first;
    for (size_t i = 0; i < map->shard_count; i++) {
        const struct map_shard *shard = &map->shards[i];
        if (shard->epoch > 1 && mirror_has_pool(map, end, &map->pools[shard->pool]))
            hash = crc32c_extend(hash, &shard->epoch, sizeof(shard->epoch));
    }
    for (size_t i = 0; i < map->history.removal_count; i++) {
        const struct map_removal *removal = &map->history.removals[i];
        char folder[KEY_BYTES_MAX + 2];
        (void)snprintf(folder, sizeof(folder), "%s/", removal->prefix);
        if (mirror_overlap(folder, end->prefix))
            hash = crc32c_extend(hash, &removal->time_ns, sizeof(removal->time_ns));
    }
    return hash | (hash == first ? HISTORY_WHOLE : HISTORY_WHOLE << 1);
}

size_t local__record_key(uint64_t id, const char *kind, char out[RECORD_KEY_BYTES])
{
    return (size_t)snprintf(out, RECORD_KEY_BYTES, MIRROR_POOL "/%llx.%s", (unsigned long long)id, kind);
}

json_t *local__load(struct local_store *self, uint64_t id, const char *kind, uint64_t *version)
{
    char key[RECORD_KEY_BYTES];
    const struct sluice_object named = {.key = key, .key_size = local__record_key(id, kind, key)};
    struct sluice_answer *answer;
    json_t *record = NULL;
    local__get(self, &named, (struct sluice_get){0}, &answer);
    bool found = local__await(self, &answer);
    *version = found ? answer->objects[0].version : 0;
    if (found || self->status == SLUICE_NOT_FOUND || self->status == SLUICE_DELETED) {
        record = found ? json_loadb(answer->objects[0].data, answer->objects[0].data_size, 0, NULL) : json_object();
        if (record == NULL)
            local__set_error(self, SLUICE_CORRUPT, "%s cannot be read", key);
    }
    sluice_answer_free(answer);
    return record;
}

bool local__save(struct local_store *self, uint64_t id, const char *kind, const json_t *record, uint64_t version)
{
    char key[RECORD_KEY_BYTES], *text = json_dumps(record, JSON_COMPACT);
    if (record != NULL && text == NULL)
        return local__no_memory(self);
    const struct sluice_operation operation = {.kind = text != NULL ? SLUICE_PUT : SLUICE_DELETE,
                                               .key = key,
                                               .key_size = local__record_key(id, kind, key),
                                               .data = text,
                                               .data_size = text != NULL ? strlen(text) : 0,
                                               .if_version = version,
                                               .if_match = version != 0 && version != RECORD_ANY_VERSION,
                                               .if_absent = version == 0};
    const struct sluice_write write = {.call = local__call(self), .operations = &operation, .operation_count = 1};
    struct sluice_answer *answer = NULL;
    sluice_write(self->client, &write, LOCAL_KEEP(answer));
    free(text);
    return local__finish(self, &answer);
}

uint64_t member_number(const json_t *object, const char *name)
{
    json_int_t value = json_integer_value(json_object_get(object, name));
    return value > 0 ? (uint64_t)value : 0;
}

const char *member_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

bool member_flag(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

bool member_set_number(json_t *object, const char *name, uint64_t value)
{
    return json_object_set_new(object, name, json_integer((json_int_t)value)) == 0;
}

static int emit_piece(const char *text, size_t size, void *out)
{
    emit_bytes(out, text, size);
    return 0;
}

void emit_json(struct emit *out, const json_t *value)
{
    if (json_dump_callback(value, emit_piece, out, JSON_COMPACT | JSON_REAL_PRECISION(15)) != 0)
        out->failed = true;
}

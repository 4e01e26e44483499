/* Writes mirrored versions. The shards skip repeated ones and refuse those that come too early: see WIRE_MIRRORED. */
#include "api/sluice_large.h"
#include "gateway/mirror/mirror__.h"
#include "protocol/bulk.h"
#include "protocol/event_time/progress.h"

#define BUSY_PAUSE_MS 20u

struct prepared {
    struct sluice_write write;
    struct sluice_operation operation;
    struct stored_labels labels;
    char key[PREFIX_BYTES + WIRE_KEY_BYTES_MAX];
};

static void set_labels(const struct sluice_object *version, struct stored_labels *out)
{
    char pair[sizeof(SLUICE_SOURCE_TIME_LABEL) + EMIT_U64_BYTES];
    int size = snprintf(pair, sizeof(pair), SLUICE_SOURCE_TIME_LABEL "=%llu", (unsigned long long)version->time_ns);
    struct sluice_label label;
    (void)stored_labels_read(pair, (size_t)size, out);
    /* page_read has checked them, so only the source time of an earlier hop is refused. */
    for (size_t offset = 0; sluice_labels_next(version->labels, version->labels_size, &offset, &label);)
        (void)stored_labels_add(out, &label);
}

static void prepare(struct local_store *store, const char *prefix, const struct sluice_object *version,
                    struct prepared *out)
{
    set_labels(version, &out->labels);
    int key_size = snprintf(out->key, sizeof(out->key), "%s%.*s", prefix, (int)version->key_size, version->key);
    out->operation = (struct sluice_operation){.kind = version->deleted ? SLUICE_DELETE : SLUICE_PUT,
                                               .key = out->key,
                                               .key_size = (size_t)key_size,
                                               .content_type = version->content_type,
                                               .content_type_size = version->content_type_size,
                                               .data = version->data,
                                               .data_size = version->data_size,
                                               .if_version = version->late ? 0 : MIRRORED_ON_TIME,
                                               .mirrored = true,
                                               .has_object_time = true,
                                               .object_time_ns = version->object_time_ns,
                                               .labels = out->labels.text,
                                               .labels_size = out->labels.size};
    out->write = (struct sluice_write){.call = local__call(store),
                                       .operations = &out->operation,
                                       .operation_count = 1,
                                       .into = SLUICE_INTO_STORED,
                                       .trace = version->trace};
}

static bool name_key(struct local_store *store, const char *prefix, const struct sluice_object *version)
{
    return local__fail(store, store->status, "%.200s (storing %s%.*s)", store->why, prefix, (int)version->key_size,
                       version->key);
}

static bool allows_size(struct local_store *store, uint64_t size)
{
    return size <= store->value_bytes_max ||
           local__fail(store, SLUICE_TOO_LARGE, "the value is larger than the gateway's limit of %llu bytes",
                       (unsigned long long)store->value_bytes_max);
}

static void start(struct local_store *store, const char *prefix, const struct sluice_object *version,
                  uint64_t previous_ns, struct sluice_answer **answer)
{
    struct prepared prepared;
    prepare(store, prefix, version, &prepared);
    prepared.operation.if_version |= previous_ns;
    *answer = NULL;
    sluice_write(store->client, &prepared.write, LOCAL_KEEP(*answer));
}

/* All earlier versions have been stored or skipped, so this one may be repeated without naming its predecessor. */
static bool settle(struct local_store *store, const char *prefix, const struct sluice_object *version,
                   struct sluice_answer **answer)
{
    static const bool never;
    struct sluice_object attempt = *version;
    while (!local__finish(store, answer)) {
        enum sluice_status status = store->status;
        if (status == SLUICE_CONDITION_FAILED ||
            (version->deleted && (status == SLUICE_NOT_FOUND || status == SLUICE_DELETED)))
            return true;
        /* A withdrawal must be a delete if the key is deleted here. */
        const bool other_kind = status == BULK_NOT_CURRENT &&
                                labels_withdrawal(version->labels, version->labels_size, &(struct withdrawn_range){0});
        attempt.deleted ^= other_kind;
        if ((!other_kind && status != SLUICE_UNPROCESSABLE && status != SLUICE_BUSY) || !local__has_time(store))
            return name_key(store, prefix, version);
        if (status == SLUICE_BUSY)
            (void)sluice_wait(store->client, &never, BUSY_PAUSE_MS);
        start(store, prefix, &attempt, 0, answer);
    }
    return true;
}

static uint64_t previous_time(const struct sluice_object *versions, size_t index)
{
    const struct sluice_object *version = &versions[index];
    while (index-- > 0)
        if (versions[index].key_size == version->key_size &&
            memcmp(versions[index].key, version->key, version->key_size) == 0)
            return versions[index].time_ns;
    return 0;
}

bool writes__store(struct local_store *store, const char *prefix, const struct sluice_object *versions, size_t count)
{
    struct sluice_answer *answers[LOCAL_BATCH];
    for (size_t i = 0; i < count; i++)
        if (!allows_size(store, versions[i].data_size))
            return name_key(store, prefix, &versions[i]);
    if (!local__has_time(store))
        return false;
    for (size_t i = 0; i < count; i++)
        start(store, prefix, &versions[i], previous_time(versions, i), &answers[i]);
    bool good = true;
    for (size_t i = 0; i < count; i++) {
        if (good) {
            good = settle(store, prefix, &versions[i], &answers[i]);
        } else {
            sluice_await(store->client, &answers[i]);
            sluice_answer_free(answers[i]);
        }
    }
    return good;
}

static bool begin_upload(struct local_store *store, const struct sluice_upload *upload, json_t *state)
{
    struct sluice_answer *answer = NULL;
    sluice_upload_begin(store->client, upload, LOCAL_KEEP(answer));
    bool good = local__await(store, &answer);
    json_auto_t *created = good ? json_loads(answer->json, 0, NULL) : NULL;
    sluice_answer_free(answer);
    return good &&
           (json_object_set(state, "upload", json_object_get(created, "upload")) == 0 || local__no_memory(store));
}

static bool store_chunk(struct local_store *store, const struct page *page, struct prepared *put, json_t *state)
{
    struct sluice_operation *operation = &put->operation;
    struct sluice_upload upload = {.call = put->write.call, .key = operation->key, .key_size = operation->key_size};
    struct sluice_answer *answer = NULL;
    if (!allows_size(store, page->large_size) || (page->large_offset == 0 && !begin_upload(store, &upload, state)))
        return false;
    upload.id = member_text(state, "upload");
    sluice_upload_append(store->client, &upload, page->large_offset, operation->data, operation->data_size,
                         LOCAL_KEEP(answer));
    if (!local__finish(store, &answer))
        return false;
    if (page->large_offset + operation->data_size < page->large_size)
        return true;
    operation->data_size = page->large_size;
    sluice_upload_commit(store->client, upload.id, &put->write, LOCAL_KEEP(answer));
    return local__finish(store, &answer) || store->status == SLUICE_CONDITION_FAILED;
}

bool writes__store_chunk(struct local_store *store, const struct map_mirror *end, const struct page *page,
                         json_t *state)
{
    struct sluice_object chunk;
    struct prepared put;
    size_t offset = 0;
    if (!page_next_record(page, &offset, &chunk) || chunk.data == NULL)
        return local__fail(store, SLUICE_INVALID, "the page has no chunk");
    chunk.late |= !watermark__is_source(store, end, &chunk);
    prepare(store, end->prefix, &chunk, &put);
    return store_chunk(store, page, &put, state) || name_key(store, end->prefix, &chunk);
}

#include <jansson.h>

#include "client/lambda/copies__.h"
#include "client/objects/objects__.h"
#include "protocol/lambda/files/kept_files.h"

bool copies__needed(const struct map *map)
{
    const struct map_pool *pool = map_pool_of(map, LAMBDA__KEY_PREFIX, strlen(LAMBDA__KEY_PREFIX));
    return pool != NULL && (pool->retention_count | pool->retention_age_ns | pool->retention_bytes | pool->ttl_ns |
                            pool->max_bytes) != 0;
}

static void begin(struct copies *self, struct job *job, void (*done)(struct job *job))
{
    *self = (struct copies){.job = job, .done = done, .deadline_ns = job->deadline_ns};
    job->deadline_ns -= job__left_ns(job) / 2;
}

static void finish(struct copies *self)
{
    self->job->deadline_ns = self->deadline_ns;
    self->done(self->job);
}

static void write_copy(struct copies *self, const char *lambda, const char *suffix, struct sluice_operation operation,
                       sluice_done done)
{
    char key[sizeof(LAMBDA__KEY_PREFIX) + MAP_LAMBDA_NAME_BYTES_MAX + sizeof(LAMBDA__IN_SERVICE)];
    operation.key = key;
    operation.key_size = (size_t)snprintf(key, sizeof(key), LAMBDA__KEY_PREFIX "%s%s", lambda, suffix);
    const struct sluice_write request = {
        .call = {.timeout_ms = (uint32_t)(job__left_ns(self->job) / NS_PER_MS) + 1, .admin = true},
        .operations = &operation,
        .operation_count = 1};
    self->write = write__start(self->job->client, &request, done, self);
    if (self->write == NULL)
        finish(self);
}

static void fetch_next(void *arg, const struct sluice_answer *answer);

static void fetched(struct image *image, const struct reply *failed, struct sluice_value *file, size_t size)
{
    struct copies *self = LIST__OF(image, struct copies, image);
    char type[KEPT_FILE_TYPE_BYTES];
    sluice_value_unref(self->file);
    self->file = file;
    if (failed != NULL || image->copies_tried > 0) {
        self->free_copy = image->copies_tried % KEPT_FILES;
        fetch_next(self, NULL);
        return;
    }
    kept_file_type(image->version, type);
    const struct sluice_operation put = {
        .kind = SLUICE_PUT, .content_type = type, .content_type_size = strlen(type), .data_size = size, .value = file};
    write_copy(self, image->lambda, kept_file_suffix(self->free_copy++ % KEPT_FILES), put, fetch_next);
}

/* Each lambda has two steps: its rollback, and the version in service, which a canary's file may have followed. */
static void fetch_next(void *arg, const struct sluice_answer *answer)
{
    struct copies *self = arg;
    const struct map *map = self->job->client->map;
    (void)answer;
    self->write = NULL;
    while (self->step < 2 * map->lambda_count) {
        const struct map_lambda *lambda = &map->lambdas[self->step / 2];
        json_auto_t *before = lambda->before == NULL ? NULL : json_loads(lambda->before, 0, NULL);
        const uint64_t version =
            self->step++ % 2 == 0 ? (uint64_t)json_integer_value(json_object_get(before, "version")) : lambda->version;
        if (version != 0 && lambda->image == NULL &&
            image__fetch(&self->image, self->job, lambda->name, version, fetched))
            return;
    }
    finish(self);
}

void copies__make(struct copies *self, struct job *job, void (*done)(struct job *job))
{
    begin(self, job, done);
    fetch_next(self, NULL);
}

static void delete_next(void *arg, const struct sluice_answer *answer)
{
    struct copies *self = arg;
    const unsigned index = (unsigned)self->step++;
    (void)answer;
    self->write = NULL;
    if (index > KEPT_FILES)
        finish(self);
    else
        write_copy(self, self->job->name, index < KEPT_FILES ? kept_file_suffix(index) : LAMBDA__IN_SERVICE,
                   (struct sluice_operation){.kind = SLUICE_DELETE}, delete_next);
}

void copies__delete(struct copies *self, struct job *job, void (*done)(struct job *job))
{
    begin(self, job, done);
    delete_next(self, NULL);
}

void copies__deinit(struct copies *self)
{
    if (self->write != NULL)
        self->write->done = job__nothing;
    image__deinit(&self->image);
    sluice_value_unref(self->file);
}

#include "client/lambda/backfill/pinning__.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/lambda/options/permissions.h"

/* Lives until its read has been answered, which can be after the end of the job. */
struct pinning_lookup {
    struct pinning *owner; /* NULL: the job has ended */
    struct job *job;
    const char *key;
    void (*again)(struct job *job);
};

bool pinning__take(struct pinning *self, struct job *job, json_t *requested)
{
    char error[LAMBDA_PINS_ERROR_BYTES];
    if (requested == NULL || (json_is_object(requested) && json_object_size(requested) == 0))
        return true;
    self->pins = lambda_pins_read(requested, error);
    if (self->pins == NULL)
        job__refuse(job, SLUICE_INVALID, "%s", error);
    return self->pins != NULL;
}

void pinning__deinit(struct pinning *self)
{
    if (self->lookup != NULL)
        self->lookup->owner = NULL;
    json_decref(self->pins);
}

static void fail(const struct pinning_lookup *self, enum sluice_status status, const char *why)
{
    char detail[WIRE_KEY_BYTES_MAX + CLIENT_DETAIL_BYTES], version[24] = "latest";
    const json_t *wanted = json_object_get(self->owner->pins, self->key);
    if (json_is_integer(wanted))
        (void)snprintf(version, sizeof(version), "%lld", json_integer_value(wanted));
    (void)snprintf(detail, sizeof(detail), "cannot pin %s@%s: %s", self->key, version, why);
    /* A 404 would say that the lambda is missing. */
    const bool absent = status == SLUICE_NOT_FOUND || status == SLUICE_DELETED || status == SLUICE_GONE ||
                        status == SLUICE_TRIGGER_POOL;
    job__fail(self->job, absent ? SLUICE_UNPROCESSABLE : status, detail);
}

static void found(void *arg, const struct sluice_answer *answer)
{
    const struct pinning_lookup self = *(struct pinning_lookup *)arg;
    free(arg);
    if (self.owner == NULL)
        return;
    self.owner->lookup = NULL;
    if (answer->status != SLUICE_OK) {
        fail(&self, answer->status, answer->detail);
        return;
    }
    const struct sluice_object *object = &answer->objects[0];
    const struct lambda_pin pin = {.version = object->version, .time = object->time_ns, .size = object->size};
    if (json_object_set_new(self.owner->pins, self.key, lambda_pin_json(&pin)) == 0)
        self.again(self.job);
    else
        fail(&self, SLUICE_MEMORY, "out of memory");
}

static void look_up(const struct pinning_lookup *wanted, uint64_t version)
{
    const struct job *job = wanted->job;
    const struct sluice_get get = {
        .call = {.timeout_ms = (uint32_t)(job__left_ns(job) / NS_PER_MS) + 1, .after_ns = job->after},
        .key = wanted->key,
        .key_size = strlen(wanted->key),
        .version = version,
        .head = true};
    struct pinning_lookup *self = malloc(sizeof(*self));
    if (self == NULL) {
        fail(wanted, SLUICE_MEMORY, "out of memory");
        return;
    }
    *self = *wanted;
    self->owner->lookup = self;
    sluice_get(job->client, &get, found, self);
}

bool pinning__resolve(struct pinning *self, struct job *job, const json_t *permissions, void (*again)(struct job *job))
{
    const char *key;
    json_t *version;
    json_object_foreach(self->pins, key, version)
    {
        const struct pinning_lookup lookup = {.owner = self, .job = job, .key = key, .again = again};
        if (json_is_object(version))
            continue;
        /* The caller's grants cover these permissions, so the caller learns nothing that it could not read. */
        if (permissions_allow(permissions, PERMISSION_READ, key, strlen(key)))
            look_up(&lookup, (uint64_t)json_integer_value(version));
        else
            fail(&lookup, SLUICE_FORBIDDEN, "the lambda may not read that key");
        return true;
    }
    return false;
}

/* The search for the version that an upload has become. */
#include <stdlib.h>
#include <string.h>

#include "client/large/large__.h"

#define PAGE_VERSIONS 100u

struct search {
    struct sluice_client *client;
    const struct large__upload *upload;
    struct sluice_history history;
    sluice_done done;
    void *arg;
};

bool large__refers(const struct sluice_object *object, const struct large__upload *upload)
{
    return object->large != NULL && memcmp(object->large->id, upload->id, LARGE_ID_DIGITS) == 0;
}

static void finish(struct search *self, enum sluice_status status, const char *detail,
                   const struct sluice_object *found)
{
    self->done(self->arg, &(struct sluice_answer){.status = status,
                                                  .detail = detail,
                                                  .objects = found,
                                                  .object_count = found != NULL,
                                                  .at_ns = self->client->seen_time,
                                                  .replayed = true,
                                                  .durable = true});
    free(self);
}

static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct search *self = arg;
    bool more = answer->cursor != NULL;
    if (answer->status != SLUICE_OK) {
        finish(self, answer->status == SLUICE_TRIGGER_POOL ? SLUICE_NOT_FOUND : answer->status, answer->detail, NULL);
        return;
    }
    for (size_t i = 0; i < answer->object_count; i++) {
        if (large__refers(&answer->objects[i], self->upload)) {
            finish(self, SLUICE_OK, answer->detail, &answer->objects[i]);
            return;
        }
        more = more && answer->objects[i].time_ns >= self->upload->value.record.from_ns;
    }
    self->history.cursor = answer->cursor;
    if (more)
        sluice_history(self->client, &self->history, on_page, self);
    else
        finish(self, SLUICE_NOT_FOUND, sluice_status_text(SLUICE_NOT_FOUND), NULL);
}

void large__find(struct sluice_client *client, struct sluice_call call, const struct large__upload *upload,
                 uint64_t until_ns, sluice_done done, void *arg)
{
    struct search *self = malloc(sizeof(*self));
    if (self == NULL) {
        done(arg, &(struct sluice_answer){.status = SLUICE_MEMORY, .detail = sluice_status_text(SLUICE_MEMORY)});
        return;
    }
    /* Backwards, because a history that names its beginning is GONE once retention has passed that time. */
    *self = (struct search){.client = client,
                            .upload = upload,
                            .history = {.call = call,
                                        .key = upload->value.key,
                                        .key_size = upload->value.record.key_size,
                                        .time_to_ns = until_ns,
                                        .limit = PAGE_VERSIONS,
                                        .descending = true},
                            .done = done,
                            .arg = arg};
    sluice_history(client, &self->history, on_page, self);
}

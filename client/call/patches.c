/* Reads the labels that a stage's patch has kept, because its report lacks them. */
#include "client/call/call__.h"
#include "client/objects/reads.h"

/* A report has no version number, so all of the call's writes to the key must agree. NULL: the labels are unknown. */
static json_t *common_labels(const struct sluice_answer *answer)
{
    if (answer->status != SLUICE_OK || answer->object_count == 0 || answer->cursor != NULL)
        return NULL;
    const size_t size = answer->objects[0].labels_size;
    const char *labels = size > 0 ? answer->objects[0].labels : "";
    for (const struct sluice_object *each = answer->objects; each < answer->objects + answer->object_count; each++)
        if (each->labels_size != size || (size > 0 && memcmp(each->labels, labels, size) != 0))
            return NULL;
    return json_stringn(labels, size);
}

static void history_came(void *arg, const struct sluice_answer *answer)
{
    struct call *self = arg;
    if (!call__resume(self))
        return;
    const int http = sluice_status_http(answer->status);
    if (http == 429 || http > 500) /* the next poll tries again */
        return;
    json_t *report = json_object_get(self->reports, self->patch), *labels = common_labels(answer);
    if (labels != NULL)
        (void)json_object_set_new(report, "text", labels);
    if (self->patches == NULL)
        self->patches = json_object();
    if (json_object_set(self->patches, self->patch, report) != 0 || self->candidate != NULL ||
        !call_patches__read(self))
        call_search__advance(self);
}

bool call_patches__read(struct call *self)
{
    for (void *at = json_object_iter(self->reports); at != NULL; at = json_object_iter_next(self->reports, at)) {
        int kind;
        const char *key, *text;
        if (json_unpack(json_object_iter_value(at), "{s:i, s:s, s:s}", "kind", &kind, "key", &key, "text", &text) !=
                0 ||
            kind != CALL_PUT || strcmp(text, CALL_LABELS_KEPT) != 0 ||
            json_object_get(self->patches, json_object_iter_key(at)) != NULL)
            continue;
        if (self->busy)
            return true;
        struct sluice_client *client = self->calls->client;
        const struct read_cut cut = {.time = self->time, .until = client->seen_time, .origin = self->origin};
        const struct sluice_history history = {.key = key, .key_size = strlen(key), .time_from_ns = self->time + 1};
        self->patch = json_object_iter_key(at);
        self->busy = true;
        sluice__history_in(client, &history, &cut, history_came, self);
        return true;
    }
    return false;
}

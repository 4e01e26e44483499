/* Patches that users' code applies: what is handed out for it, and what comes back. patch.c says when. */
#include <stdlib.h>

#include "core/shard/write/write__.h"
#include "protocol/stored_type.h"

#define BYTES_MAX (16u << 20) /* of further patches together, each with the value that it makes */

void host_coding_cut(struct host_coding *self, uint32_t count)
{
    while (self->count > count) {
        struct host_coded *item = &self->items[--self->count];
        free(item->words);
        buf_unref(item->value);
        buf_unref(item->delta);
        buf_unref(item->body);
    }
}

void host_coding_free(struct host_coding *self)
{
    if (self == NULL)
        return;
    host_coding_cut(self, 0);
    buf_unref(self->owner);
    free(self);
}

struct host_coding *coding__create(const struct replica *self, uint64_t patch, const struct version *base)
{
    struct host_coding *coding = calloc(1, sizeof(*coding) + HOST_CODINGS_MAX * sizeof(*coding->items));
    if (coding == NULL)
        return NULL;
    coding->group = self->group;
    coding->patch = patch;
    coding->revision = base->revision;
    coding->key = (struct slice){base->key, base->key_size};
    coding->content_type =
        (struct slice){base->content_type, stored_type_read(base->content_type, base->content_type_size).type_size};
    coding->value = (struct slice){base->value, base->value_size};
    coding->owner = buf_ref(base->owner);
    return coding;
}

bool coding__add(struct host_coding *self, struct buf *body, struct slice patch)
{
    uint64_t bytes = (uint64_t)(self->count + 1) * (self->value.size + patch.size);
    if (self->count == HOST_CODINGS_MAX || (self->count > 0 && bytes > BYTES_MAX))
        return false;
    self->items[self->count++] = (struct host_coded){.patch = patch, .body = buf_ref(body)};
    return true;
}

struct host_coded *coding__take(struct host_coding *list, struct slice patch, const struct version *base, bool follows)
{
    for (struct host_coding *each = list; each != NULL; each = each->next) {
        if (each->taken == each->count || each->items[each->taken].patch.data != patch.data ||
            (each->changed ? !follows : base->revision != each->revision))
            continue;
        struct host_coded *item = &each->items[each->taken++];
        each->changed = each->changed || item->status == SLUICE_OK;
        return item;
    }
    return NULL;
}

bool coding__keep(struct host_coding **list, const struct buf *body)
{
    bool kept = false;
    while (*list != NULL) {
        struct host_coding *each = *list;
        if (each->taken < each->count && each->items[each->taken].body == body) {
            kept = true;
            list = &each->next;
            continue;
        }
        *list = each->next;
        host_coding_free(each);
    }
    return kept;
}

/* Writes the blocks of a backup stream. */
#include <stdlib.h>
#include <string.h>

#include "client/admin/mirror.h"
#include "gateway/service/backup/archive__.h"
#include "protocol/backup/removals.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/backup/restored_order.h"
#include "protocol/event_time/backdated.h"
#include "protocol/lambda/restored.h"
#include "protocol/large.h"
#include "protocol/map/shared_pools.h"

/* Room for the header of a block, whose body is appended next. */
size_t archive__block_open(struct emit *out)
{
    static const struct backup_block later;
    size_t at = out->out.size;
    emit_bytes(out, &later, sizeof(later));
    return at;
}

void archive__block_close(struct archive_writer *self, struct emit *out, size_t at, enum backup_kind kind,
                          uint32_t count)
{
    if (out->failed)
        return;
    uint8_t *body = out->out.data + at + sizeof(struct backup_block);
    size_t size = out->out.size - at - sizeof(struct backup_block);
    const struct backup_block block = backup_block_make(kind, self->plan.id, self->plan.number++, body, size, count);
    memcpy(out->out.data + at, &block, sizeof(block));
    self->plan.records += count;
    self->plan.bytes += sizeof(block) + size;
}

void archive__put_document(struct archive_writer *self, enum backup_kind kind, json_t *document)
{
    char *text = json_dumps(document, JSON_COMPACT);
    size_t at = archive__block_open(&self->notes);
    self->notes.failed |= text == NULL;
    emit_text(&self->notes, text != NULL ? text : "");
    archive__block_close(self, &self->notes, at, kind, 0);
    free(text);
    json_decref(document);
}

void archive__note(struct archive_writer *self, json_t *note)
{
    archive__put_document(self, BACKUP_NOTE, note);
}

void archive__note_unreadable(struct archive_writer *self, const struct sluice_object *object)
{
    archive__note(self, json_pack("{s:s, s:s%, s:o, s:o}", "note", "unreadable", "key", object->key, object->key_size,
                                  "version", json_sprintf("%llu", (unsigned long long)object->version), "time_ns",
                                  json_sprintf("%llu", (unsigned long long)object->time_ns)));
}

/* A delete takes the place of a lost value. The key's other versions keep their numbers, and no read of the restored
 * store gets an older value instead. A backdated version must not end the current value, so it stays one. */
static struct sluice_object placeholder_of(const struct sluice_object *lost)
{
    static const char label[] = "unreadable=true\n";
    const bool is_backdated = labels_backdated(lost->labels, lost->labels_size);
    const char *type = is_backdated ? RESTORED_LOST_TYPE : "";
    return (struct sluice_object){.key = lost->key,
                                  .key_size = lost->key_size,
                                  .content_type = type,
                                  .content_type_size = strlen(type),
                                  .version = lost->version,
                                  .time_ns = lost->time_ns,
                                  .object_time_ns = lost->object_time_ns,
                                  .deleted = !is_backdated,
                                  .late = lost->late,
                                  .labels = is_backdated ? lost->labels : label,
                                  .labels_size = is_backdated ? lost->labels_size : sizeof(label) - 1};
}

uint64_t archive__tag(const struct plan *plan, const struct sluice_object *object)
{
    const bool has_origin = plan->tags && (plan->fans_in || (object->epoch & ORIGIN_TAG_RUN) != 0);
    return has_origin ? object->epoch : object->epoch & ORDER_TAG_MASK;
}

void archive__put_record(const struct sluice_object *object, uint8_t flags, uint64_t tag, struct emit *out)
{
    const struct sluice_object placeholder = placeholder_of(object);
    flags |= (object->ranged & RANGE_UNORDERED) != 0 ? BACKUP_CUT : 0;
    flags |= (object->ranged & RANGE_HELD) != 0 ? BACKUP_HELD : 0;
    flags |= (object->ranged & RANGE_DELAYED) != 0 ? BACKUP_DELAYED : 0;
    flags |= tag != 0 ? BACKUP_TAGGED : 0;
    object = object->lost ? &placeholder : object;
    char type[UINT8_MAX];
    size_t type_size = object->content_type_size;
    if (object->large != NULL) {
        memcpy(mempcpy(type, object->content_type, type_size), object->large, sizeof(*object->large));
        type_size += sizeof(*object->large);
    }
    const struct backup_view view = {
        .record = {.key_size = (uint16_t)object->key_size,
                   .content_type_size = (uint8_t)type_size,
                   .flags = (uint8_t)((object->deleted ? BACKUP_DELETED : 0) | (object->late ? BACKUP_LATE : 0) |
                                      (object->trace != NULL ? BACKUP_TRACED : 0) |
                                      (object->labels_size > 0 ? BACKUP_LABELED : 0) | flags),
                   .value_size = (uint32_t)object->data_size,
                   .version = object->version,
                   .time = object->time_ns,
                   .object_time = object->object_time_ns},
        .key = object->key,
        .content_type = object->large != NULL ? type : object->content_type,
        .trace = object->trace,
        .labels = object->labels,
        .labels_size = (uint16_t)object->labels_size,
        .tag = tag,
        .value = object->data,
    };
    out->failed = out->failed || backup_record_append(&out->out, &view) != SLUICE_OK;
}

void archive__put_objects(struct archive_writer *self, const struct sluice_answer *answer, enum backup_kind kind,
                          struct emit *out)
{
    if (answer->object_count == 0)
        return;
    bool versions = kind == BACKUP_RECORDS;
    size_t at = archive__block_open(out);
    for (size_t i = 0; i < answer->object_count; i++)
        if (versions || !answer->objects[i].lost)
            archive__put_record(&answer->objects[i], versions ? archive__record_flags(&self->plan) : 0,
                                versions ? archive__tag(&self->plan, &answer->objects[i]) : 0, out);
    archive__block_close(self, out, at, kind, versions ? (uint32_t)answer->object_count : 0);
}

/* A backup's versions and notes go by the pools that have shards. The shared ones get a list of their own. */
static bool separate_shared_pools(const struct map *map, json_t *content)
{
    json_t *pools = json_object_get(content, "pools");
    json_auto_t *shared = json_array();
    for (size_t i = json_array_size(pools); i-- > 0;)
        if (json_is_true(json_object_get(json_array_get(pools, i), SHARED_MEMBER)))
            (void)json_array_remove(pools, i);
    for (const struct map_pool *host = map->pools; host < map->pools + map->pool_count; host++)
        for (size_t i = 0; i < host->shared_count; i++)
            if (map_pool_of(map, host->shared[i].prefix, strlen(host->shared[i].prefix)) == host &&
                json_array_append_new(shared, map_shared_json(&host->shared[i])) != 0)
                return false;
    return json_array_size(shared) == 0 || json_object_set(content, "shared_pools", shared) == 0;
}

/* The pools and, if they were asked for, the definitions of lambdas. */
static void put_content(const struct archive_writer *self, const char *pools, struct emit *out)
{
    json_t *content = json_loads(pools, 0, NULL);
    bool good = self->definitions == NULL || json_object_update(content, self->definitions) == 0;
    good = good && json_object_set(content, "origin", self->origin) == 0;
    good = good && separate_shared_pools(sluice__map(self->client), content);
    /* A backup of the present may as well have begun after a concurrent removal. */
    const uint64_t until_ns = self->plan.past ? UINT64_MAX : self->plan.at;
    good =
        good && json_object_set_new(content, REMOVALS_MEMBER, removals_json(sluice__map(self->client), until_ns)) == 0;
    good = good && (self->lost_keys == NULL || json_object_set(content, "lost_keys", self->lost_keys) == 0);
    char *text = good && archive__describe_site(self, content) ? json_dumps(content, JSON_COMPACT) : NULL;
    if (text != NULL)
        emit_text(out, text);
    out->failed |= text == NULL;
    free(text);
    json_decref(content);
}

void archive__put_begin(struct archive_writer *self, const char *pools, struct emit *out)
{
    size_t at = archive__block_open(out);
    char id[BACKUP_ID_TEXT_BYTES];
    const char *kind = self->since[0] != '\0' ? "since" : self->history ? "history" : "cut";
    backup_id_text(self->plan.id, id);
    emit_text(out, "{\"id\":\"");
    emit_text(out, id);
    emit_text(out, "\",\"kind\":\"");
    emit_text(out, kind);
    emit_text(out, "\",\"since\":\"");
    emit_text(out, self->since);
    emit_text(out, "\",");
    emit_times(out, "at", self->plan.at);
    emit_text(out, ",\"cut_ns\":\"");
    emit_u64(out, self->plan.cut);
    emit_text(out, "\",\"history\":\"");
    emit_u64(out, self->plan.history);
    emit_text(out, "\",\"notes\":true,\"" VANISHED_NOTED "\":true,\"content\":");
    put_content(self, pools, out);
    emit_char(out, '}');
    archive__block_close(self, out, at, BACKUP_BEGIN, 0);
}

void archive__put_mark(struct archive_writer *self, struct emit *out)
{
    char mark[MARK_BYTES_MAX];
    size_t at = archive__block_open(out);
    /* It says where the next one stands, so it counts itself. */
    self->plan.number++;
    archive__write_mark(self, mark);
    self->plan.number--;
    emit_text(out, mark);
    archive__block_close(self, out, at, BACKUP_MARK, 0);
}

void archive__put_end(struct archive_writer *self, struct emit *out)
{
    size_t at = archive__block_open(out);
    char id[BACKUP_ID_TEXT_BYTES];
    backup_id_text(self->plan.id, id);
    emit_text(out, "{\"versions\":\"");
    emit_u64(out, self->plan.records);
    emit_text(out, "\",\"next\":\"");
    emit_text(out, id);
    emit_char(out, '-');
    emit_u64(out, self->plan.at);
    if (self->plan.history != 0) {
        emit_char(out, '-');
        emit_u64(out, self->plan.history);
    }
    emit_text(out, "\"}");
    archive__block_close(self, out, at, BACKUP_END, 0);
}

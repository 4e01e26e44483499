/* Cursors of watches as text: a time, then for each listed shard its number, epoch, revision and operation, all as
 * LEB128, which keeps 32 shards well within what users and browsers carry. A history stamp, unless it is zero,
 * follows the time, marked by a zero byte, which is no shard's number. */
#include <stdlib.h>
#include <string.h>

#include "client/watch/watch__.h"
#include "core/base/panic.h"

static uint8_t *put_number(uint8_t *at, uint64_t number)
{
    for (; number >= 0x80; number >>= 7)
        *at++ = (uint8_t)(number | 0x80);
    *at++ = (uint8_t)number;
    return at;
}

/* NULL: cut off, too large, or longer than it need be. */
static const uint8_t *get_number(const uint8_t *at, const uint8_t *end, uint64_t max, uint64_t *out)
{
    *out = 0;
    for (unsigned shift = 0; at != NULL && at < end && shift < 64; shift += 7) {
        uint64_t piece = *at & 0x7f;
        if (shift == 63 && piece > 1)
            return NULL;
        *out |= piece << shift;
        if (*at++ & 0x80)
            continue;
        return (piece == 0 && shift > 0) || *out > max ? NULL : at;
    }
    return NULL;
}

#define POSITION_BYTES_MAX (5 + 10 + 10 + 5)

bool position__write(const struct watch_cursor *cursor, char *out)
{
    uint8_t bytes[WATCH_PAYLOAD_MAX + POSITION_BYTES_MAX];
    uint8_t *at = bytes;
    memcpy(at, &cursor->time, sizeof(cursor->time));
    at += sizeof(cursor->time);
    if (cursor->history.changed != 0) {
        *at++ = 0;
        at = put_number(at, cursor->history.id);
        at = put_number(at, cursor->history.changed - cursor->history.id);
    }
    for (size_t i = 0; i < cursor->count; i++) {
        const struct watch_position *position = &cursor->positions[i];
        at = put_number(at, position->shard);
        at = put_number(at, position->epoch);
        at = put_number(at, position->revision);
        at = put_number(at, position->operation);
        if ((size_t)(at - bytes) > WATCH_PAYLOAD_MAX)
            return false;
    }
    token__encode(TOKEN_WATCH, bytes, (size_t)(at - bytes), out);
    return true;
}

bool position__read(const char *text, struct watch_cursor *out)
{
    uint8_t bytes[WATCH_PAYLOAD_MAX];
    size_t size;
    *out = (struct watch_cursor){0};
    if (!token__read(TOKEN_WATCH, text, bytes, sizeof(bytes), &size) || size < sizeof(out->time))
        return false;
    const uint8_t *at = bytes + sizeof(out->time), *end = bytes + size;
    memcpy(&out->time, bytes, sizeof(out->time));
    if (at < end && *at == 0) {
        at = get_number(at + 1, end, UINT64_MAX, &out->history.id);
        at = get_number(at, end, UINT64_MAX - out->history.id, &out->history.changed);
        out->history.changed += out->history.id;
        if (at == NULL || out->history.changed == 0)
            return false;
    }
    while (at != NULL && at < end) {
        uint64_t shard, epoch, revision, operation;
        if (out->count == WATCH_LISTED_MAX)
            return false;
        at = get_number(at, end, UINT32_MAX, &shard);
        at = get_number(at, end, UINT64_MAX, &epoch);
        at = get_number(at, end, UINT64_MAX - 1, &revision);
        at = get_number(at, end, WIRE_OPERATIONS_MAX, &operation);
        if (at == NULL || shard == 0 || revision == 0)
            return false;
        for (size_t i = 0; i < out->count; i++)
            if (out->positions[i].shard == shard)
                return false;
        out->positions[out->count++] = (struct watch_position){
            .shard = (uint32_t)shard, .epoch = epoch, .revision = revision, .operation = (uint32_t)operation};
    }
    return out->time != 0;
}

char *watch__cursor_at(uint64_t time, struct history_stamp history)
{
    const struct watch_cursor cursor = {.time = time, .history = history};
    char *text = malloc(WATCH_CURSOR_BYTES + 1);
    if (text != NULL && !position__write(&cursor, text))
        PANIC("a cursor without positions does not fit");
    return text;
}

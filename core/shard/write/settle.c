/* What a patch makes of the newest value, and how the log writes that: the patch itself, or now and then the whole
 * value. */
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/shard/write/patch__.h"
#include "core/shard/write/write__.h"
#include "core/versions/delta.h"
#include "core/versions/readings/backdated.h"
#include "protocol/lambda/parked_retry.h"
#include "protocol/stored_type.h"

#define CHAIN_MAX 64u /* where the pool has no bound of its own */
/* A node's thread rebuilds a value in one go: so many bytes may pass through a codec for it. */
#define MERGE_WORK_MAX (UINT64_C(4) << 20)
#define ZSTD_WORK_MAX  (UINT64_C(128) << 20)

/* ---- What it builds on ---- */

void patch__tip_release(struct tip *tip)
{
    version_release(&tip->version);
    buf_unref(tip->value);
    *tip = (struct tip){0};
}

/* A patch of a backdated version builds on the current value instead, so its entry must carry the whole result. */
static enum sluice_status tip_to_current(struct versions *versions, struct slice key, struct tip *tip)
{
    const uint64_t number = tip->version.version, revision = tip->version.revision;
    const enum sluice_status status = versions_to_current(versions, key, true, &tip->version);
    tip->current = tip->version.version;
    tip->version.version = number;
    tip->version.revision = revision;
    tip->version.flags &= ~VERSION_DELTA;
    tip->delta = (struct wire_delta){.size = tip->version.value_size, .chain = WIRE_CHAIN_MAX};
    return status;
}

/* What is applied of the key. AGAIN: the value is being read. CORRUPT: it is damaged here, and `*revision` is what must
 * be mended. */
static enum sluice_status tip_read(struct replica *self, struct lane *lane, struct slice key, bool with_value,
                                   struct tip *tip, uint64_t *revision)
{
    struct version facts;
    patch__tip_release(tip);
    versions_read_as(self->versions, &versions_patient);
    enum sluice_status status = versions_tip(self->versions, key, with_value, &tip->version, &tip->delta);
    if (status == SLUICE_OK && version_is_backdated(&tip->version))
        status = tip_to_current(self->versions, key, tip);
    versions_read_as(self->versions, NULL);
    tip->known = true;
    if (status == SLUICE_AGAIN)
        versions_await(self->versions, &lane->fetch, false);
    if (status == SLUICE_NOT_FOUND)
        return SLUICE_OK;
    if (status == SLUICE_CORRUPT) {
        *revision = versions_damaged(self->versions);
        if (*revision == 0 && versions_latest(self->versions, key, false, &facts) == SLUICE_OK) {
            *revision = facts.revision;
            version_release(&facts);
        }
    }
    if (status != SLUICE_OK) {
        *tip = (struct tip){0};
        return status;
    }
    tip->live = (tip->version.flags & VERSION_TOMBSTONE) == 0;
    return SLUICE_OK;
}

/* Is it time for a whole value? Its cost must be worth what reads save: then a chain is never longer than its value,
 * nor takes longer to rebuild than a node's thread may be busy with it. */
static bool cut_due(const struct wire_delta *asked, const struct wire_delta *made)
{
    uint64_t work = (uint64_t)made->chain * made->size;
    uint32_t chain_max = asked->chain == 0 ? CHAIN_MAX : asked->chain;
    return made->chain > chain_max || made->gathered >= made->size ||
           (made->codec == WIRE_CODEC_MERGE && work > MERGE_WORK_MAX) ||
           (made->codec == WIRE_CODEC_ZSTD && work > ZSTD_WORK_MAX);
}

static void refuse(struct settled *out, enum sluice_status status)
{
    out->delta.state = WIRE_DELTA_REFUSED;
    out->delta.size = status;
    out->delta.bytes = 0;
    out->carried = (struct slice){0};
}

/* An append needs the value's length and checksum, not the value. */
static uint32_t appended_crc(const struct tip *tip, struct slice patch)
{
    uint32_t crc = (tip->version.flags & VERSION_DELTA) != 0 ? tip->delta.crc
                                                             : crc32c(tip->version.value, tip->version.value_size);
    return crc32c_extend(crc, patch.data, patch.size);
}

/* The entry carries the whole value, not the patch. */
static void carry_whole(struct settled *out)
{
    out->delta.state = WIRE_DELTA_WHOLE;
    out->delta.bytes = out->delta.size;
    out->carried = (struct slice){out->value->data, out->delta.size};
}

static void chain_on(const struct tip *tip, struct settled *out)
{
    out->delta.state = WIRE_DELTA_SETTLED;
    out->delta.chain = (uint16_t)(tip->delta.chain + 1);
    out->delta.gathered = tip->delta.gathered + sizeof(out->delta) + out->carried.size;
}

/* What holds for each patch of this version. False: there is nothing to patch, or its condition fails, which the state
 * machine finds too; those behind it build on what it leaves. */
static bool settle_begin(const struct wire_operation_view *view, const struct wire_delta *asked, struct settled *out)
{
    const struct wire_operation *operation = view->operation;
    const struct version *base = &out->tip.version;
    /* What is refused, or meets nothing, is no codec's. */
    uint8_t codec = asked->codec == WIRE_CODEC_LAMBDA ? WIRE_CODEC_ZSTD : asked->codec;
    out->delta = (struct wire_delta){.codec = codec};
    if (!out->tip.live)
        return false;
    out->delta.bytes = asked->bytes;
    out->delta.base = base->version;
    out->type = (struct slice){base->content_type, wire_type_size(base->content_type, base->content_type_size)};
    out->own = (struct slice){view->content_type, operation->content_type_size};
    out->carried = (struct slice){(const uint8_t *)view->value + sizeof(*asked), asked->bytes};
    bool fails = (operation->flags & WIRE_IF_ABSENT) != 0 ||
                 ((operation->flags & WIRE_IF_VERSION) != 0 && operation->if_version != base->version &&
                  (out->tip.current == 0 || operation->if_version != out->tip.current));
    bool large = large_find(base->content_type, base->content_type_size) != NULL;
    if (fails || large)
        refuse(out, fails ? SLUICE_UNPROCESSABLE : SLUICE_TOO_LARGE);
    return !fails && !large;
}

/* A lambda cannot react to a refusal as a client can, so its append creates a missing key. */
static bool may_create(const struct replica *self, const struct host__patch *patch,
                       const struct wire_operation_view *view)
{
    const struct wire_delta *asked = view->value;
    return asked->codec == WIRE_CODEC_APPEND && wire_run_of(patch__command(patch->body)) != NULL &&
           (view->operation->flags & (WIRE_IF_VERSION | WIRE_IF_PRESENT)) == 0 &&
           self->host->level >= PARKED_RETRY_LEVEL;
}

/* The state machine knows such an entry by its base, which is no live version. */
static void settle_creation(const struct wire_operation_view *view, struct settled *out)
{
    static const char type[] = "application/octet-stream";
    const struct wire_delta *asked = view->value;
    out->carried = (struct slice){asked + 1, asked->bytes};
    out->delta = (struct wire_delta){.codec = WIRE_CODEC_APPEND,
                                     .state = WIRE_DELTA_WHOLE,
                                     .base = out->tip.version.version,
                                     .bytes = asked->bytes,
                                     .size = asked->bytes,
                                     .crc = crc32c(out->carried.data, out->carried.size)};
    out->type = (struct slice){type, sizeof(type) - 1};
    out->own = (struct slice){view->content_type, view->operation->content_type_size};
}

/* AGAIN: this can only be settled with the value at hand. */
static enum sluice_status settle(const struct wire_operation_view *view, struct settled *out)
{
    const struct tip *tip = &out->tip;
    struct wire_delta asked;
    memcpy(&asked, view->value, sizeof(asked));
    if (!settle_begin(view, &asked, out))
        return SLUICE_OK;
    const struct version *base = &tip->version;
    const struct slice patch = out->carried;
    struct wire_delta *made = &out->delta;
    enum sluice_status status = SLUICE_OK;
    bool append = asked.codec == WIRE_CODEC_APPEND;
    if (!append && base->value == NULL)
        return SLUICE_AGAIN;
    if (append && patch.size > WIRE_VALUE_BYTES_MAX - base->value_size)
        status = SLUICE_TOO_LARGE;
    else if (append)
        made->size = base->value_size + (uint32_t)patch.size;
    else
        status =
            delta_apply(asked.codec, (struct slice){base->value, base->value_size}, patch, 0, &out->value, &made->size);
    if (status == SLUICE_UNPROCESSABLE || status == SLUICE_TOO_LARGE) {
        refuse(out, status);
        return SLUICE_OK;
    }
    if (status != SLUICE_OK)
        return status;
    chain_on(tip, out);
    bool whole = cut_due(&asked, made);
    if (whole && append) {
        if (base->value == NULL)
            return SLUICE_AGAIN;
        status =
            delta_apply(asked.codec, (struct slice){base->value, base->value_size}, patch, 0, &out->value, &made->size);
        if (status != SLUICE_OK)
            return status;
    }
    made->crc = append ? appended_crc(tip, patch) : crc32c(out->value->data, made->size);
    if (whole)
        carry_whole(out);
    return SLUICE_OK;
}

/* ---- Users' code ---- */

/* Gives it the patch, and those that wait behind it and are like it. AGAIN: it will answer. */
static enum sluice_status code_ask(struct replica *self, struct host__patch *patch, struct slice own,
                                   const struct version *base)
{
    struct lane *lane = patch->lane;
    const struct host_env *env = &self->host->env;
    if (env->code == NULL)
        return SLUICE_CLOSED;
    /* What it builds on is not applied yet, or the patch before it was settled without the value. */
    if (base->revision == 0 || base->value == NULL)
        return SLUICE_AGAIN;
    if (coding__keep(&lane->coded, patch->body))
        lane->met++; /* another write came while it was at work */
    (void)coding__keep(&lane->coded, NULL);
    struct host_coding *coding = coding__create(self, patch->number, base);
    if (coding == NULL)
        return SLUICE_MEMORY;
    (void)coding__add(coding, patch->body, own);
    for (const struct host__patch *next = patch; patch__command(next->body)->operation_count == 1;) {
        struct wire_operation_view view;
        size_t offset = 0;
        next = next->next;
        if (next == NULL || !wire_operation_next(patch__command(next->body), &offset, &view))
            break;
        const struct wire_delta *asked = view.value;
        /* Nobody knows yet whether a condition will hold. */
        if (view.operation->kind != WIRE_PATCH || asked->codec != WIRE_CODEC_LAMBDA ||
            (view.operation->flags & (WIRE_IF_VERSION | WIRE_IF_ABSENT)) != 0 ||
            patch__command(next->body)->operation_count != 1 ||
            !coding__add(coding, next->body, (struct slice){asked + 1, asked->bytes}))
            break;
    }
    lane->asked = coding;
    self->patches->coding_bytes += coding->value.size;
    env->code(env->arg, coding);
    return SLUICE_AGAIN;
}

/* A patch in the format of the pool's own codec. `follows`: the tip is what the patch before it made, in this round. */
static enum sluice_status settle_coded(struct replica *self, struct host__patch *patch,
                                       const struct wire_operation_view *view, bool follows, struct settled *out)
{
    const struct version *base = &out->tip.version;
    struct wire_delta asked;
    memcpy(&asked, view->value, sizeof(asked));
    if (!settle_begin(view, &asked, out))
        return SLUICE_OK;
    struct host_coded *coded = coding__take(patch->lane->coded, out->carried, base, follows);
    if (coded == NULL)
        return code_ask(self, patch, out->carried, base);
    out->words = coded->words == NULL ? NULL : strdup(coded->words);
    if (coded->status == SLUICE_UNPROCESSABLE || coded->status == SLUICE_TOO_LARGE) {
        refuse(out, coded->status);
        return SLUICE_OK;
    }
    if (coded->status != SLUICE_OK)
        return coded->status;
    out->value = buf_ref(coded->value);
    out->delta.size = coded->value->size;
    out->delta.crc = coded->crc;
    if (coded->codec != 0) {
        out->delta.codec = coded->codec;
        out->delta.bytes = coded->delta->size;
        out->made = buf_ref(coded->delta);
        out->carried = (struct slice){coded->delta->data, coded->delta->size};
    }
    chain_on(&out->tip, out);
    if (coded->codec == 0 || cut_due(&asked, &out->delta))
        carry_whole(out);
    return SLUICE_OK;
}

/* ---- The entry ---- */

/* The object's content type, with the patch's trace context, and with the patch's labels if it has any. */
static struct stored_type type_of(const struct settled *settled, struct sluice_labels *scratch)
{
    const struct stored_type own = stored_type_read(settled->own.data, settled->own.size);
    struct stored_type type = stored_type_read(settled->type.data, settled->type.size);
    type.trace = own.trace;
    if (own.labels != NULL) {
        type.labels = own.labels;
        type.labels_size = own.labels_size;
    }
    type.labels = labels_unmarked(type.labels, &type.labels_size, scratch);
    return type;
}

static size_t operation_bytes(const struct wire_operation *asked, const struct settled *settled)
{
    if (asked->kind != WIRE_PATCH)
        return asked->size;
    struct sluice_labels scratch;
    const struct stored_type type = type_of(settled, &scratch);
    return wire_operation_bytes(asked->key_size, stored_type_size(&type),
                                sizeof(settled->delta) + settled->carried.size);
}

/* One operation as the log has it. */
static void write_operation(uint8_t *at, const struct wire_operation_view *view, const struct settled *settled)
{
    struct wire_operation head = *view->operation;
    if (head.kind != WIRE_PATCH) {
        memcpy(at, view->operation, head.size);
        return;
    }
    struct sluice_labels scratch;
    const struct stored_type type = type_of(settled, &scratch);
    size_t type_size = stored_type_size(&type);
    head.size = (uint32_t)operation_bytes(view->operation, settled);
    head.content_type_size = (uint16_t)type_size;
    head.value_size = (uint32_t)(sizeof(settled->delta) + settled->carried.size);
    uint8_t *words = at + sizeof(head), *value = at + wire_operation_value_offset(head.key_size, type_size);
    memset(at, 0, (size_t)(value - at));
    memset(at + head.size - 8, 0, 8);
    memcpy(at, &head, sizeof(head));
    memcpy(words, view->key, head.key_size);
    stored_type_put(&type, words + head.key_size);
    memcpy(value, &settled->delta, sizeof(settled->delta));
    if (settled->carried.size > 0)
        memcpy(value + sizeof(settled->delta), settled->carried.data, settled->carried.size);
}

static enum sluice_status compose(const struct wire_command *command, const struct settled *settled, struct buf **out)
{
    struct wire_operation_view view;
    size_t offset = 0, size = wire_command_head_size(command), at = size;
    for (uint32_t i = 0; wire_operation_next(command, &offset, &view); i++)
        size += operation_bytes(view.operation, &settled[i]);
    if (size > WIRE_BODY_BYTES_MAX)
        return SLUICE_TOO_LARGE;
    struct buf *body = buf_create((uint32_t)size);
    if (body == NULL)
        return SLUICE_MEMORY;
    memcpy(body->data, command, at);
    ((struct wire_command *)(void *)body->data)->size = (uint32_t)size;
    offset = 0;
    for (uint32_t i = 0; wire_operation_next(command, &offset, &view); i++) {
        write_operation(body->data + at, &view, &settled[i]);
        at += operation_bytes(view.operation, &settled[i]);
    }
    *out = body;
    return SLUICE_OK;
}

/* Settles one operation; what the lane's key is by then may be known from the patch before. */
static enum sluice_status settle_one(struct replica *self, struct host__patch *patch,
                                     const struct wire_operation_view *view, struct tip *run, struct settled *out,
                                     uint64_t *revision)
{
    struct wire_delta asked;
    struct lane *lane = patch->lane;
    const struct slice key = {view->key, view->operation->key_size};
    memcpy(&asked, view->value, sizeof(asked));
    if (run->known && key.size == lane->key_size && memcmp(key.data, lane->key, key.size) == 0) {
        out->tip = *run;
        *run = (struct tip){0};
        return asked.codec == WIRE_CODEC_LAMBDA ? settle_coded(self, patch, view, true, out) : settle(view, out);
    }
    enum sluice_status status = tip_read(self, lane, key, asked.codec != WIRE_CODEC_APPEND, &out->tip, revision);
    if (status != SLUICE_OK)
        return status;
    if (asked.codec == WIRE_CODEC_LAMBDA)
        return settle_coded(self, patch, view, false, out);
    status = settle(view, out);
    if (status != SLUICE_AGAIN)
        return status;
    status = tip_read(self, lane, key, true, &out->tip, revision);
    return status == SLUICE_OK ? settle(view, out) : status;
}

/* What the lane's key will be once this entry is applied, if it does what it says. */
static void move_on(const struct lane *lane, struct buf *body, struct settled *settled, struct tip *run)
{
    struct wire_operation_view view;
    size_t offset = 0;
    bool happens = true;
    uint32_t count = patch__command(body)->operation_count, at = count;
    patch__tip_release(run); /* where no patch has built on it */
    for (uint32_t i = 0; wire_operation_next(patch__command(body), &offset, &view); i++) {
        uint8_t state = settled[i].delta.state;
        if (view.operation->kind == WIRE_PATCH && state != WIRE_DELTA_SETTLED && state != WIRE_DELTA_WHOLE)
            happens = false;
        if (view.operation->key_size != lane->key_size || memcmp(view.key, lane->key, lane->key_size) != 0)
            continue;
        at = view.operation->kind == WIRE_PATCH ? i : count;
        if (at == count)
            continue;
        const struct entry entry = {0};
        run->version = machine_version(&view, &entry, i, settled[i].delta.base + 1);
    }
    if (at == count)
        return;
    if (happens && !settled[at].tip.live) { /* it creates the key, whose first number only the state machine knows */
        *run = (struct tip){0};
    } else if (!happens) {
        *run = settled[at].tip;
        settled[at].tip = (struct tip){0};
    } else {
        bool whole = settled[at].delta.state == WIRE_DELTA_WHOLE;
        run->delta = whole ? (struct wire_delta){.size = settled[at].delta.size} : settled[at].delta;
        run->version.owner = buf_ref(body);
        run->live = run->known = true;
        if (!whole) {
            run->value = settled[at].value;
            run->version.value = run->value == NULL ? NULL : run->value->data;
            settled[at].value = NULL;
        }
    }
}

static void unsettle(struct settled *settled)
{
    buf_unref(settled->value);
    buf_unref(settled->made);
    free(settled->words);
    patch__tip_release(&settled->tip);
    *settled = (struct settled){0};
}

void patch__unsettle(struct host__patch *patch)
{
    for (uint32_t i = 0; patch->settled != NULL && i < patch__command(patch->body)->operation_count; i++)
        unsettle(&patch->settled[i]);
    free(patch->settled);
    patch->settled = NULL;
}

/* Is the key what it was when this was settled? */
static bool stands(const struct replica *self, struct slice key, const struct settled *settled)
{
    struct version latest = {0};
    if (!settled->stands)
        return false;
    enum sluice_status status = versions_latest(self->versions, key, false, &latest);
    uint64_t revision = status == SLUICE_OK ? latest.revision : 0;
    if (status == SLUICE_OK)
        version_release(&latest);
    return (status == SLUICE_OK || status == SLUICE_NOT_FOUND) && revision == settled->revision;
}

/* Lets the values go that the entry does not carry: a batch may be of many keys with large ones. */
static enum sluice_status slim(struct settled *settled)
{
    struct buf *type = settled->type.size == 0 ? NULL : buf_dup(settled->type.data, (uint32_t)settled->type.size);
    if (type == NULL && settled->type.size > 0)
        return SLUICE_MEMORY;
    patch__tip_release(&settled->tip);
    settled->tip.version.owner = type;
    settled->type.data = type == NULL ? NULL : type->data;
    if (settled->delta.state != WIRE_DELTA_WHOLE) {
        buf_unref(settled->value);
        settled->value = NULL;
    }
    return SLUICE_OK;
}

/* One operation of those in patch->settled. */
static enum sluice_status prepare_one(struct replica *self, struct host__patch *patch,
                                      const struct wire_operation_view *view, struct tip *run, struct settled *out,
                                      uint64_t *revision)
{
    struct lane *lane = patch->lane;
    const struct slice key = {view->key, view->operation->key_size};
    bool own = key.size == lane->key_size && memcmp(key.data, lane->key, key.size) == 0, applied = !own || !run->known;
    if (stands(self, key, out))
        return SLUICE_OK;
    unsettle(out);
    enum sluice_status status = settle_one(self, patch, view, run, out, revision);
    if (status == SLUICE_OK && !out->tip.live && may_create(self, patch, view))
        settle_creation(view, out);
    /* Until then it may be read more than once: an append asks for the value only where it turns out to need it. */
    if (status != SLUICE_AGAIN || lane->asked != NULL)
        versions_await(self->versions, &lane->fetch, true);
    if (status == SLUICE_AGAIN)
        unsettle(out);
    out->stands = applied && status == SLUICE_OK;
    out->revision = out->tip.version.revision;
    return own || status != SLUICE_OK ? status : slim(out);
}

/* Users' words on the first one that they are of answer for all. */
static void take_words(struct host__patch *patch)
{
    free(patch->words);
    patch->words = NULL;
    for (uint32_t i = 0; patch->words == NULL && i < patch__command(patch->body)->operation_count; i++) {
        patch->words = patch->settled[i].words;
        patch->settled[i].words = NULL;
    }
}

enum sluice_status patch__prepare(struct replica *self, struct host__patch *patch, struct tip *run, struct buf **out,
                                  uint64_t *revision)
{
    const struct wire_command *command = patch__command(patch->body);
    struct wire_operation_view view;
    size_t offset = 0, bytes = 0;
    if (patch->settled == NULL)
        patch->settled = calloc(command->operation_count, sizeof(*patch->settled));
    if (patch->settled == NULL)
        return SLUICE_MEMORY;
    enum sluice_status status = SLUICE_OK;
    for (uint32_t i = 0; status == SLUICE_OK && wire_operation_next(command, &offset, &view); i++) {
        if (view.operation->kind == WIRE_PATCH)
            status = prepare_one(self, patch, &view, run, &patch->settled[i], revision);
        bytes += operation_bytes(view.operation, &patch->settled[i]);
        if (status == SLUICE_OK && bytes > WIRE_BODY_BYTES_MAX)
            status = SLUICE_TOO_LARGE;
    }
    if (status == SLUICE_AGAIN || status == SLUICE_CORRUPT) { /* what is known stands until the rest is */
        (void)coding__keep(&patch->lane->coded, patch->body);
        return status;
    }
    if (status == SLUICE_OK)
        status = compose(command, patch->settled, out);
    if (status == SLUICE_OK)
        move_on(patch->lane, *out, patch->settled, run);
    take_words(patch);
    patch__unsettle(patch);
    return status;
}

enum sluice_status patch__prepare_again(struct host__patch *patch, struct buf **out)
{
    const struct wire_command *command = patch__command(patch->body);
    patch__unsettle(patch);
    struct settled *settled = calloc(command->operation_count, sizeof(*settled));
    if (settled == NULL)
        return SLUICE_MEMORY;
    for (uint32_t i = 0; i < command->operation_count; i++)
        settled[i].delta.codec = WIRE_CODEC_ZSTD; /* as where there is nothing to patch */
    enum sluice_status status = compose(command, settled, out);
    free(settled);
    return status;
}

#include "stack.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "protocol/lambda/run.h"

#define EPOCH         1u
#define SEGMENT_BYTES (256u << 10)
#define FILE_BYTES    (400u << 10)

static bool equal(const struct buf *a, const struct buf *b)
{
    return a->size == b->size && memcmp(a->data, b->data, a->size) == 0;
}

static uint64_t stored(void *arg, uint32_t group, uint64_t epoch)
{
    return store_applied(((const struct stack *)arg)->store, group, epoch);
}

/* What the WAL replays, by group and revision. */
static struct entry replayed[STACK_GROUPS][STACK_ENTRIES_MAX];

static void clear_replayed(uint32_t group)
{
    for (size_t i = 0; i < STACK_ENTRIES_MAX; i++)
        buf_unref(replayed[group][i].body);
    memset(replayed[group], 0, sizeof(replayed[group]));
}

static void replay(void *arg, const struct wal_record *record)
{
    (void)arg;
    if (record->type == WAL_FORGET)
        clear_replayed(record->group);
    if (record->type != WAL_ENTRY)
        return;
    struct entry *entry = &replayed[record->group][record->entry.index];
    buf_unref(entry->body);
    *entry = record->entry;
    if (entry->body != NULL)
        (void)buf_ref(entry->body);
}

static void truncate_log(struct stack_group *group, uint64_t last)
{
    while (group->last > last)
        buf_unref(group->log[group->last--]);
    group->durable = last;
}

static void open_group(struct stack *self, uint32_t number)
{
    struct stack_group *group = &self->groups[number];
    const struct versions_options options = {.group = number, .epoch = EPOCH, .store = self->store, .hot_bytes_max = 1};
    cr_assert_eq(versions_create(&options, &group->versions), SLUICE_OK);
    uint64_t last = versions_applied(group->versions, NULL);
    for (group->lost = 0; replayed[number][last + 1].index != 0; last++) {
        const struct entry *entry = &replayed[number][last + 1];
        cr_assert_leq(entry->index, group->last);
        if (entry->lost) {
            group->lost = entry->index;
            continue;
        }
        cr_assert(equal(entry->body, group->log[entry->index]));
        buf_unref(group->log[entry->index]);
        group->log[entry->index] = buf_ref(entry->body);
    }
    cr_assert_geq(last, group->durable, "group %u ends at %d, before %d", number, (int)last, (int)group->durable);
    truncate_log(group, last);
    clear_replayed(number);
}

static void start(struct stack *self)
{
    char error[256] = "";
    const struct value_device device = value_disk_device(self->value_disk, FILE_BYTES);
    const struct store_options store = {.path = self->path, .cache_bytes = 1, .value_device = &device, .logged = true};
    cr_assert_eq(store_open(&store, &self->store, error, sizeof(error)), SLUICE_OK, "%s", error);
    const struct wal_options log = {
        .device = disk_device(&self->log_disk), .values = store_value_files(self->store), .stored = stored};
    cr_assert_eq(wal_open(&log, replay, self, &self->wal, error, sizeof(error)), SLUICE_OK, "%s", error);
    cr_assert_eq(store_settle(self->store), SLUICE_OK);
    for (uint32_t group = 0; group < STACK_GROUPS; group++)
        open_group(self, group);
}

void stack_open(struct stack *self, uint64_t seed)
{
    *self = (struct stack){.value_disk = value_disk_create(seed)};
    random_seed(&self->random, seed);
    twin_directory(self->path);
    disk_init(&self->log_disk, SEGMENT_BYTES, &self->random);
    log_set_level(LOG_LEVEL_NONE);
    start(self);
}

static void stop(struct stack *self)
{
    value_disk_fail(self->value_disk, 0, UINT64_MAX, EIO);
    self->log_disk.power_lost_at = 1;
    wal_close(self->wal);
    for (uint32_t group = 0; group < STACK_GROUPS; group++)
        versions_destroy(self->groups[group].versions);
    twin_abandon(self->store, self->path);
}

void stack_close(struct stack *self)
{
    stop(self);
    for (uint32_t group = 0; group < STACK_GROUPS; group++)
        truncate_log(&self->groups[group], 0);
    disk_deinit(&self->log_disk);
    value_disk_destroy(self->value_disk);
    twin_remove(self->path);
}

void stack_crash(struct stack *self)
{
    stop(self);
    value_disk_cut_power(self->value_disk);
    self->log_disk.powerless = false;
    self->log_disk.power_lost_at = 0;
    start(self);
}

struct buf *stack_command(const struct slice *values, uint32_t count, bool lambda)
{
    const struct wire_run run = {.size = sizeof(run), .origin.id = 1};
    struct wire_command command = {.version = lambda ? RUN_COMMAND_VERSION : 1,
                                   .kind = WIRE_COMMAND_WRITE,
                                   .operation_count = (uint16_t)count,
                                   .size = (uint32_t)sizeof(command) + (lambda ? run.size : 0)};
    for (uint32_t i = 0; i < count; i++)
        command.size += (uint32_t)wire_operation_bytes(1, 0, values[i].size);
    struct buf *body = buf_create(command.size);
    uint8_t *at = mempcpy(memset(body->data, 0, body->size), &command, sizeof(command));
    at = mempcpy(at, &run, lambda ? run.size : 0);
    for (uint32_t i = 0; i < count; i++) {
        const struct wire_operation put = {.kind = WIRE_PUT,
                                           .key_size = 1,
                                           .value_size = (uint32_t)values[i].size,
                                           .size = (uint32_t)wire_operation_bytes(1, 0, values[i].size)};
        *(uint8_t *)mempcpy(at, &put, sizeof(put)) = (uint8_t)('0' + i);
        memcpy(at + wire_operation_value_offset(1, 0), values[i].data, values[i].size);
        at += put.size;
    }
    return body;
}

struct entry stack_entry(const struct stack *self, uint32_t group, uint64_t revision)
{
    struct buf *body = self->groups[group].log[revision];
    return (struct entry){.index = revision,
                          .ballot = 1,
                          .time = 10 * revision,
                          .epoch = EPOCH,
                          .group = group,
                          .kind = ENTRY_COMMAND,
                          .body_crc = crc32c(body->data, body->size),
                          .body = body};
}

void stack_append(struct stack *self, uint32_t group, struct buf *body)
{
    const uint64_t revision = ++self->groups[group].last;
    cr_assert_lt(revision, STACK_ENTRIES_MAX - 1);
    self->groups[group].log[revision] = body;
    const struct wal_record record = {
        .type = WAL_ENTRY, .group = group, .epoch = EPOCH, .ballot = 1, .entry = stack_entry(self, group, revision)};
    cr_assert_eq(wal_append(self->wal, &record), SLUICE_OK);
}

bool stack_persist(struct stack *self)
{
    enum sluice_status error = SLUICE_OK;
    const uint64_t ticket = wal_submit(self->wal);
    wal_flush(self->wal);
    const bool durable = wal_completed(self->wal, &error) == ticket;
    cr_assert(durable || self->log_disk.powerless);
    for (uint32_t group = 0; group < STACK_GROUPS && durable; group++)
        self->groups[group].durable = self->groups[group].last;
    return !self->log_disk.powerless;
}

static const struct wire_command *command_at(const struct stack_group *group, uint64_t revision)
{
    return (const struct wire_command *)(const void *)group->log[revision]->data;
}

/* How many of the revisions in [from, to] put this key. */
static uint64_t puts_of(const struct stack_group *group, uint32_t key, uint64_t from, uint64_t to)
{
    uint64_t count = 0;
    for (uint64_t revision = from; revision <= to; revision++)
        count += command_at(group, revision)->operation_count > key;
    return count;
}

void stack_apply(struct stack *self, uint32_t group)
{
    const struct stack_group *state = &self->groups[group];
    for (uint64_t revision = versions_applied(state->versions, NULL) + 1; revision <= state->last; revision++) {
        const struct entry entry = stack_entry(self, group, revision);
        struct version made[STACK_KEYS];
        struct wire_operation_view view;
        uint32_t count = 0;
        for (size_t offset = 0; wire_operation_next(command_at(state, revision), &offset, &view); count++)
            made[count] = (struct version){.key = view.key,
                                           .key_size = 1,
                                           .content_type = view.content_type,
                                           .value = view.value,
                                           .value_size = view.operation->value_size,
                                           .version = puts_of(state, count, 1, revision),
                                           .revision = revision,
                                           .time = entry.time,
                                           .object_time = entry.time,
                                           .operation = count};
        cr_assert_eq(versions_apply(state->versions, &entry, made, count, NULL, 0), SLUICE_OK);
    }
}

static void take_news(void *arg, uint32_t group, uint64_t indexed, uint64_t durable)
{
    struct stack *self = arg;
    versions_indexed(self->groups[group].versions, indexed);
    wal_release(self->wal, group, durable);
}

void stack_index(struct stack *self)
{
    for (struct store_group *group = self->store->groups; group != NULL; group = group->next)
        cr_assert_eq(store__drain(group), SLUICE_OK);
    cr_assert_eq(store_poll(self->store, take_news, self), SLUICE_OK);
}

void stack_keep_newest(struct stack *self, uint32_t group)
{
    struct versions *versions = self->groups[group].versions;
    struct versions_retention retention = {0};
    uint64_t time = 0;
    if (versions_applied(versions, &time) == 0)
        return;
    self->groups[group].swept = MAX(self->groups[group].swept, versions_applied(versions, NULL));
    stack_index(self);
    versions_retention_rule(&retention, time, 1);
    versions_retain(versions, &retention);
    cr_assert_eq(versions_compact(versions, UINT64_MAX), SLUICE_OK);
    for (bool more = true; more; stack_index(self))
        cr_assert_eq(versions_sweep(versions, &more), SLUICE_OK);
}

void stack_erase(struct stack *self, uint32_t group)
{
    const struct wal_record forget = {.type = WAL_FORGET, .group = group, .epoch = EPOCH};
    struct stack_group *state = &self->groups[group];
    cr_assert_eq(wal_append(self->wal, &forget), SLUICE_OK);
    const bool persisted = stack_persist(self);
    state->durable = 0;
    if (!persisted)
        return;
    cr_assert_eq(versions_erase(state->versions), SLUICE_OK);
    versions_destroy(state->versions);
    truncate_log(state, 0);
    state->swept = 0;
    open_group(self, group);
}

uint64_t stack_collect(struct stack *self)
{
    uint64_t freed = 0;
    const enum sluice_status status = values_collect(self->store, &freed);
    cr_assert(status == SLUICE_OK || (status == SLUICE_IO && value_disk_failed(self->value_disk)));
    return value_disk_figures(self->value_disk).allocated_bytes;
}

/* Only an operation that a later entry has overwritten may be missing. */
static bool equal_if_trimmed(const struct stack *self, const struct entry *got)
{
    const struct stack_group *group = &self->groups[got->group];
    const struct entry whole = stack_entry(self, got->group, got->index);
    struct wire_operation_view view;
    struct entry wanted;
    bool kept[STACK_KEYS];
    uint32_t overwritten = 0;
    for (uint64_t later = got->index + 1; later <= MIN(group->swept, group->last); later++)
        overwritten = MAX(overwritten, command_at(group, later)->operation_count);
    for (size_t offset = 0, i = 0; wire_operation_next(trim_command_of(got), &offset, &view); i++)
        kept[i] = i >= overwritten || !trim_is_filler(&view);
    cr_assert_eq(trim_entry(&whole, kept, &wanted), SLUICE_OK);
    const bool same = equal(got->body, wanted.body);
    buf_unref(wanted.body);
    return same;
}

enum sluice_status stack_read(struct stack *self, uint32_t group, uint64_t revision)
{
    struct entry entry;
    const enum sluice_status status = cold_entry(&self->store->cold, group, revision, &entry);
    if (status == SLUICE_OK) {
        cr_assert(trim_is_trimmed(&entry) ? equal_if_trimmed(self, &entry)
                                          : equal(entry.body, self->groups[group].log[revision]));
        buf_unref(entry.body);
    }
    return status;
}

void stack_verify(struct stack *self)
{
    stack_index(self);
    cr_assert_not(store_damaged(self->store));
    for (uint32_t number = 0; number < STACK_GROUPS; number++) {
        const struct stack_group *group = &self->groups[number];
        const uint64_t applied = versions_applied(group->versions, NULL), swept = MIN(group->swept, applied);
        cr_assert_eq(group->lost, 0, "group %u has lost revision %d", number, (int)group->lost);
        for (uint64_t revision = 1; revision <= applied; revision++) {
            const enum sluice_status status = stack_read(self, number, revision);
            const uint32_t last_key = command_at(group, revision)->operation_count - 1U;
            cr_assert(status == SLUICE_OK ||
                          (status == SLUICE_NOT_FOUND && puts_of(group, last_key, revision + 1, swept) > 0),
                      "group %u, revision %d: %s", number, (int)revision, sluice_status_text(status));
        }
    }
}

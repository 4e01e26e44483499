#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "packed.h"

struct packed packed;
struct packed_trail packed_trail;

uint64_t packed_below(uint64_t bound)
{
    return random_below(&packed.random, bound);
}

struct slice packed_key_of(uint64_t key)
{
    return slice_of(packed.keys[key % KEYS]);
}

void packed_prepare(uint64_t cache_bytes)
{
    random_seed(&packed.random, test_seed("packed"));
    packed.time = BEGINNING;
    for (uint32_t key = 0; key < KEYS; key++)
        (void)snprintf(packed.keys[key], sizeof(packed.keys[key]), "sensor/%u", key);
    packed.disk = value_disk_create(packed_below(UINT32_MAX));
    packed.device = value_disk_device(packed.disk, 1u << 20);
    twin_open(&packed.memory, TWIN_MEMORY);
    packed.stored = (struct twin){
        .kind = TWIN_REOPENED, .hot_bytes_max = 1, .cache_bytes = cache_bytes, .value_device = &packed.device};
    twin_directory(packed.stored.path);
}

void packed_begin(uint64_t cache_bytes)
{
    packed_prepare(cache_bytes);
    twin_reopen(&packed.stored);
}

void packed_end(void)
{
    twin_close(&packed.memory);
    twin_close(&packed.stored);
    value_disk_destroy(packed.disk);
    for (uint64_t revision = 1; revision <= packed.last; revision++) {
        buf_unref(packed.log[revision].entry.body);
        free(packed.log[revision].made);
    }
}

/* ---- Writing ---- */

static void fill_array(uint8_t *value, uint32_t size)
{
    for (uint32_t i = 0; i < size; i++)
        value[i] = (uint8_t)(i % 8 == 7 ? '0' + packed_below(10) : (uint64_t) ",1013.2"[i % 8]);
    value[0] = '[';
    value[size - 1] = ']';
}

/* Five bytes are a reading. Longer values are random, or repetitive if their size is odd. */
static void fill_value(uint8_t *value, uint32_t size)
{
    for (uint32_t i = 0; i < size; i++)
        value[i] = (uint8_t)(size == 5  ? (i < 3 ? (uint64_t) "21."[i] : '0' + packed_below(10))
                             : size % 2 ? i % 7
                                        : packed_below(256));
}

static struct version add_put(struct wire_command *command, struct slice key, uint32_t size)
{
    struct version latest = {0};
    struct wire_operation *operation = (void *)((uint8_t *)command + command->size);
    *operation = (struct wire_operation){
        .kind = WIRE_PUT,
        .flags = WIRE_OBJECT_TIME,
        .key_size = (uint16_t)key.size,
        .content_type_size = sizeof(TYPE) - 1,
        .value_size = size,
        .size = (uint32_t)wire_operation_bytes(key.size, sizeof(TYPE) - 1, size),
        .object_time =
            (packed.time / 1000000 - (packed.disorder && packed_below(6) == 0 ? packed_below(200) : 0)) * 1000000};
    uint8_t *value = (uint8_t *)operation + wire_operation_value_offset(key.size, sizeof(TYPE) - 1);
    if (packed.json && size >= COPY_VALUE_BYTES_MIN && !(packed.disorder && packed_below(20) == 0))
        fill_array(value, size);
    else
        fill_value(value, size);
    if (versions_latest(packed.memory.versions, key, false, &latest) == SLUICE_OK)
        version_release(&latest);
    struct version made = {.key = memcpy(operation + 1, key.data, key.size),
                           .content_type = memcpy((char *)(operation + 1) + key.size, TYPE, sizeof(TYPE) - 1),
                           .value = value,
                           .key_size = (uint32_t)key.size,
                           .content_type_size = sizeof(TYPE) - 1,
                           .value_size = size,
                           .flags = VERSION_OBJECT_TIME |
                                    (packed.disorder && packed_below(40) == 0 ? VERSION_DELAYED : 0) |
                                    (packed.late_every > 0 && packed_below(packed.late_every) == 0 ? VERSION_LATE : 0),
                           .version = latest.version + 1,
                           .revision = packed.last,
                           .time = packed.time,
                           .object_time = operation->object_time,
                           .operation = command->operation_count++};
    CHECK(versions_mark_order(packed.memory.versions, &latest, &made) == SLUICE_OK);
    command->size += operation->size;
    return made;
}

static void add_run(struct wire_command *command)
{
    struct wire_run *run = (void *)(command + 1);
    *run = (struct wire_run){.size = (uint32_t)(sizeof(*run) + wire_pad(packed.outbox)),
                             .outbox_size = packed.outbox,
                             .flags = WIRE_RUN_COMMITS,
                             .feed = command->client};
    fill_value((uint8_t *)(run + 1), packed.outbox);
    command->version = RUN_COMMAND_VERSION;
    command->size += run->size;
}

void packed_put(uint64_t key, uint32_t count, uint32_t size)
{
    CHECK(packed.last + 1 < ENTRIES_MAX);
    struct logged *logged = &packed.log[++packed.last];
    struct buf *body = buf_create((uint32_t)sizeof(struct trim_head) + packed.outbox + 8 + count * (size + 72));
    struct wire_command *command = memset(body->data, 0, body->size);
    packed.time += 1 + packed_below(1000000);
    *command = (struct wire_command){.version = 1,
                                     .kind = WIRE_COMMAND_WRITE,
                                     .size = sizeof(*command),
                                     .deadline = packed.time + 10000000000 - packed_below(200000),
                                     .client = (1 + packed_below(2)) * UINT64_C(0x9e3779b97f4a7c15),
                                     .sequence = packed.last,
                                     .watermark = packed.last - packed_below(2)};
    if (packed.outbox > 0)
        add_run(command);
    *logged = (struct logged){.made = calloc(count + 1, sizeof(struct version)), .count = count};
    for (uint32_t i = 0; i < count; i++)
        logged->made[i] = add_put(command, packed_key_of(key + i), size);
    body->size = command->size;
    if (packed.disorder && packed_below(20) == 0)
        body->data[packed_below(2) == 0 ? body->size - 1 : offsetof(struct wire_command, idempotency)] ^= 1;
    logged->entry = (struct entry){.index = packed.last,
                                   .ballot = 1 + packed.last / 300,
                                   .opened = packed.last / 300,
                                   .time = packed.time,
                                   .epoch = packed.memory.versions->epoch,
                                   .group = packed.memory.versions->group,
                                   .kind = ENTRY_COMMAND,
                                   .body_crc = crc32c(body->data, body->size),
                                   .body = body};
    CHECK(versions_apply(packed.memory.versions, &logged->entry, logged->made, count, NULL, 0) == SLUICE_OK);
}

void packed_catch_up(void)
{
    for (uint64_t revision = versions_applied(packed.stored.versions, NULL) + 1; revision <= packed.last; revision++) {
        const struct logged *logged = &packed.log[revision];
        CHECK(versions_apply(packed.stored.versions, &logged->entry, logged->made, logged->count, NULL, 0) ==
              SLUICE_OK);
    }
}

/* False: trimming would not change the entry. */
static bool deliver_trimmed(const struct logged *logged, uint32_t skipped)
{
    bool kept[KEYS];
    struct version made[KEYS];
    struct entry entry;
    struct wire_operation_view view;
    for (uint32_t i = 0; i < logged->count; i++)
        kept[i] = i >= skipped;
    if (skipped == logged->count || trim_entry(&logged->entry, kept, &entry) != SLUICE_OK)
        return false;
    for (size_t offset = 0, i = 0; wire_operation_next((const void *)entry.body->data, &offset, &view); i++) {
        made[i] = logged->made[i];
        made[i].key = view.key;
        made[i].content_type = view.content_type;
        made[i].value = view.value;
    }
    CHECK(versions_ingest_entry(packed.stored.versions, &entry, made + skipped, logged->count - skipped) == SLUICE_OK);
    buf_unref(entry.body);
    return true;
}

void packed_deliver_in_part(void)
{
    uint64_t position = 0;
    cr_assert_eq(versions_ingest_begin(packed.stored.versions, true, &position), SLUICE_OK);
    for (uint64_t revision = position + 1; revision <= packed.last;
         revision += packed_below(8) == 0 ? 1 + packed_below(9) : 1) {
        const struct logged *logged = &packed.log[revision];
        const uint32_t skipped = packed_below(4) == 0 ? (uint32_t)packed_below(logged->count + 1) : 0;
        if (packed_below(2) == 0 && deliver_trimmed(logged, skipped))
            continue;
        CHECK(versions_ingest_entry(packed.stored.versions, &logged->entry, logged->made + skipped,
                                    logged->count - skipped) == SLUICE_OK);
    }
}

static void enforce(struct twin *twin)
{
    versions_retain(twin->versions, &packed.retention);
    for (uint32_t key = 0; key < KEYS; key++)
        if (packed.floors[key].number != 0)
            cr_assert_eq(floors_put(twin->versions, packed_key_of(key), &packed.floors[key]), SLUICE_OK);
    floors_sort(twin->versions);
    cr_assert_eq(versions_compact(twin->versions, UINT64_MAX), SLUICE_OK);
    for (bool more = true; more; twin_drain(twin))
        cr_assert_eq(versions_sweep(twin->versions, &more), SLUICE_OK);
}

void packed_enforce_both(void)
{
    packed_catch_up();
    enforce(&packed.memory);
    enforce(&packed.stored);
}

void packed_purge(uint64_t key)
{
    packed_put(key, 1, 0);
    packed.floors[key] = (struct floor_mark){
        .number = packed.log[packed.last].made[0].version, .revision = packed.last, .time = packed.time};
    packed_enforce_both();
}

void packed_tidy(void)
{
    packed_catch_up();
    cr_assert_eq(store__tidy(packed.stored.versions->stored), SLUICE_OK);
    for (int i = 0; i < 16; i++)
        versions_indexed(packed.stored.versions, packed.last);
}

void packed_crash(void)
{
    value_disk_fail(packed.disk, 0, UINT64_MAX, EIO);
    versions_destroy(packed.stored.versions);
    twin_abandon(packed.stored.store, packed.stored.path);
    value_disk_cut_power(packed.disk);
    twin_reopen(&packed.stored);
    packed_enforce_both();
}

/* ---- Comparing ---- */

static bool digest_version(void *arg, const struct version *version)
{
    uint32_t *digest = arg;
    const uint64_t fields[] = {version->version, version->revision,   version->time,     version->object_time,
                               version->flags,   version->value_size, version->operation};
    *digest = crc32c_extend(*digest, fields, sizeof(fields));
    *digest = crc32c_extend(*digest, version->key, version->key_size);
    *digest = crc32c_extend(*digest, version->content_type, version->content_type_size);
    if (version->value != NULL)
        *digest = crc32c_extend(*digest, version->value, version->value_size);
    if (packed_trail.mode == TRAIL_WRITES)
        packed_trail.digests[packed_trail.count++] = *digest;
    if (packed_trail.mode == TRAIL_CHECKS)
        CHECK(packed_trail.at < packed_trail.count && packed_trail.digests[packed_trail.at++] == *digest);
    return true;
}

struct walked {
    uint32_t *digest;
    const struct versions_member *member; /* not NULL: it counts instead of the value */
};

static bool digest_walked(void *arg, const struct version *version)
{
    const struct walked *self = arg;
    struct version bare = *version;
    struct reading_value found;
    if (self->member == NULL)
        return digest_version(self->digest, version);
    if (version->value == NULL) {
        *self->digest = crc32c_extend(*self->digest, self->member->text.data, self->member->text.size);
        packed.lone_members++;
    } else if (reading_find((struct json_text){version->value, version->value_size}, self->member->path, &found) &&
               found.kind != READING_MISSING) {
        *self->digest = crc32c_extend(*self->digest, found.text.data, found.text.size);
    }
    bare.value = NULL;
    return digest_version(self->digest, &bare);
}

static bool take_number(void *arg, const struct version *version)
{
    *(uint64_t *)arg = version->version;
    return false;
}

/* A join's read at one time must find what a history with the delayed versions ends with. */
static enum sluice_status read_joined(struct versions *versions, struct slice key, uint64_t time, uint64_t known,
                                      bool values, struct version *out)
{
    const struct versions_timeline before = {.to = time, .delayed = true, .descending = true};
    const enum sluice_status status = versions_joined_at(versions, key, time, known, values, out);
    uint64_t last = 0;
    if (known == UINT64_MAX && (status == SLUICE_OK || status == SLUICE_NOT_FOUND) && packed_trail.mode == TRAIL_OFF &&
        versions_object_history(versions, key, &before, take_number, &last) == SLUICE_OK)
        CHECK(last == (status == SLUICE_OK ? out->version : 0));
    return status;
}

uint64_t packed_answer(struct versions *versions, enum question question, struct random random)
{
    const struct logged *logged = &packed.log[1 + random_below(&random, packed.last)];
    const struct slice key = packed_key_of(random_below(&random, 8));
    const uint64_t from = logged->entry.time / 1000000 * 1000000, to = from + random_below(&random, 400000000);
    const bool descending = random_below(&random, 2), values = random_below(&random, 2),
               all = random_below(&random, 4) == 0;
    struct reading_path path;
    struct versions_member second = {.path = &path}, *member = values && from % 3000000 == 0 ? &second : NULL;
    CHECK(reading_path_init(&path, "/1") == NULL);
    const struct versions_span span = {0, UINT64_MAX, all ? 0 : from, to, descending, values, member};
    const struct versions_timeline timeline = {.from = all ? 0 : from,
                                               .to = to,
                                               .delayed = random_below(&random, 2),
                                               .descending = descending,
                                               .values = values,
                                               .member = member};
    struct version version;
    uint32_t digest = 0;
    struct walked walked = {&digest, member};
    enum sluice_status status;
    if (question == HISTORY)
        status = versions_history(versions, key, &span, digest_walked, &walked);
    else if (question == TIMELINE)
        status = versions_object_history(versions, key, &timeline, digest_walked, &walked);
    else if (question == LIST)
        status = versions_list(versions, &(struct versions_range){.prefix = key, .at = to, .values = values},
                               digest_version, &digest);
    else if (question == BY_TIME)
        status = versions_by_time(versions, key, all ? packed.retention.holds[0] : to, values, &version);
    else if (question == BY_EVENT_TIME && timeline.delayed)
        status = read_joined(versions, key, from, all ? to : UINT64_MAX, values, &version);
    else if (question == BY_EVENT_TIME)
        status = versions_by_object_time(versions, key, from, all ? to : UINT64_MAX, values, &version);
    else
        status = versions_by_version(versions, key, logged->made[0].version, values, &version);
    if (question >= BY_TIME && status == SLUICE_OK) {
        (void)digest_version(&digest, &version);
        version_release(&version);
    }
    return (uint64_t)status << 32 | digest;
}

void packed_compare_reads(uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const enum question question = (enum question)packed_below(QUESTIONS);
        const uint64_t wanted = packed_answer(packed.memory.versions, question, packed.random);
        const uint64_t got = packed_answer(packed.stored.versions, question, packed.random);
        if (got != wanted)
            cr_assert_fail("question %d: %llx, not %llx", question, (unsigned long long)got,
                           (unsigned long long)wanted);
    }
}

bool packed_is_kept(const struct version *made)
{
    struct version version;
    if (versions_here(packed.memory.versions, (struct slice){made->key, made->key_size}, made->version, 0, &version) !=
        SLUICE_OK)
        return false;
    version_release(&version);
    return true;
}

static void check_trimmed(const struct entry *got, const struct logged *logged)
{
    const struct wire_command *command = trim_command_of(got);
    struct wire_operation_view view;
    CHECK(got->index <= versions_gaps(packed.stored.versions));
    CHECK(command != NULL && command->operation_count == logged->count && command->sequence == got->index);
    CHECK(got->time == logged->entry.time && got->ballot == logged->entry.ballot);
    for (size_t offset = 0, i = 0; wire_operation_next(command, &offset, &view); i++)
        CHECK(trim_is_filler(&view)
                  ? !packed_is_kept(&logged->made[i])
                  : memcmp(view.operation, logged->made[i].key - sizeof(*view.operation), view.operation->size) == 0);
}

enum sluice_status packed_read_entry(uint64_t revision)
{
    struct entry got;
    struct entry_header headers[2];
    const struct entry *wanted = &packed.log[revision].entry;
    const enum sluice_status status = versions_entry(packed.stored.versions, revision, &got);
    if (status != SLUICE_OK)
        return status;
    entry_header_write(wanted, &headers[0]);
    entry_header_write(&got, &headers[1]);
    if (trim_is_trimmed(&got))
        check_trimmed(&got, &packed.log[revision]);
    else
        CHECK(memcmp(&headers[0], &headers[1], sizeof(*headers)) == 0 &&
              memcmp(got.body->data, wanted->body->data, got.body->size) == 0);
    buf_unref(got.body);
    return status;
}

static bool has_a_version(const struct logged *logged)
{
    for (const struct version *made = logged->made; made < logged->made + logged->count; made++)
        if (packed_is_kept(made))
            return true;
    return false;
}

void packed_compare_entries(void)
{
    uint64_t from = 1, next = 0;
    packed_enforce_both();
    packed_tidy();
    for (uint64_t revision = 1; revision <= packed.last; revision++) {
        if (!has_a_version(&packed.log[revision]))
            continue;
        CHECK(versions_next(packed.stored.versions, from, &next) == SLUICE_OK && next == revision);
        CHECK(packed_read_entry(revision) == SLUICE_OK);
        from = revision + 1;
    }
    CHECK(versions_next(packed.stored.versions, from, &next) == SLUICE_NOT_FOUND);
}

struct census packed_take_census(struct slice sought)
{
    struct census census = {0};
    struct cold_range range = {.end = "Z", .end_size = 1};
    struct slice name, stored;
    cold__range_open(&range, &packed.stored.store->cold, false);
    for (rocksdb_iter_seek_to_first(range.iterator); cold__range_at(&range, &name, &stored);
         rocksdb_iter_next(range.iterator)) {
        census.records[*(const uint8_t *)name.data]++;
        census.matches += sought.size > 0 && memmem(stored.data, stored.size, sought.data, sought.size) != NULL;
    }
    cr_assert_eq(cold__range_close(&range, &packed.stored.store->cold), SLUICE_OK);
    return census;
}

/* ---- Random work ---- */

void packed_write_burst(void)
{
    static const uint32_t sizes[] = {5, 5, 5, 0, 40, 201, 300, KIB, KIB + 1, 5000};
    const uint32_t usual = sizes[packed_below(9)], keys = 1 + (uint32_t)packed_below(8);
    for (uint64_t left = packed_below(packed_below(3) == 0 ? 150 : 12); left > 0; left--)
        if (packed_below(100) == 0)
            packed_put(0, KEYS, 5);
        else
            packed_put(packed_below(keys), packed_below(8) == 0 ? (uint32_t)packed_below(5) : 1,
                       packed_below(10) == 0 ? sizes[packed_below(10)] : usual);
}

static void advance_retention(void)
{
    struct versions_retention *retention = &packed.retention;
    const uint64_t reached = retention->rule_count == 0 ? BEGINNING : retention->rules[retention->rule_count - 1].time;
    const uint64_t time = reached + packed_below((packed.time - reached) / 2 + 1);
    if (retention->hold_count < 2)
        retention->holds[retention->hold_count++] = (reached + time) / 2;
    else if (packed_below(3) == 0)
        retention->hold_count = 0;
    versions_retention_rule(retention, time, packed_below(2) == 0 ? 1 : 20);
    packed_enforce_both();
}

void packed_work(uint32_t rounds)
{
    for (uint32_t round = 0; round < rounds; round++) {
        packed_write_burst();
        while (packed_below(5) == 0)
            packed_deliver_in_part();
        packed_catch_up();
        const uint64_t what = packed_below(32);
        if (what < 12)
            twin_drain(&packed.stored);
        else if (what < 16)
            packed_tidy();
        else if (what < 19)
            advance_retention();
        else if (what < 20)
            packed_purge(packed_below(8));
        else if (what < 23)
            store__flush_now(packed.stored.store);
        else if (what < 24)
            value_disk_fail(packed.disk, packed_below(4), 1, ENOSPC);
        else if (what < 26)
            packed_crash();
        packed_compare_reads(12);
    }
}

void packed_put_row(uint32_t count, uint32_t size)
{
    for (uint32_t key = 0; key < count; key++)
        packed_put(key, 1, size);
    packed_tidy();
}

uint64_t packed_copies_of(uint64_t revision)
{
    const struct version *made = packed.log[revision].made;
    return packed_take_census((struct slice){made->value, made->value_size}).matches;
}

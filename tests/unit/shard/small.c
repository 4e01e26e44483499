#include "tests/unit/shard/small.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/versions/replication/export.h"
#include "protocol/query/layout__.h"

struct small small;

/* Time passes within a round too: no two readings are equal. */
static uint64_t env_monotonic(void *arg)
{
    (void)arg;
    small.now += small.reading_ns;
    return small.now + ++small.readings;
}

static uint64_t env_realtime(void *arg)
{
    (void)arg;
    return small.wall + small.now;
}

static struct small_frame *frame_of(uint16_t from, uint16_t to, const struct slice *parts, unsigned count)
{
    size_t size = 0;
    for (unsigned i = 0; i < count; i++)
        size += parts[i].size;
    struct small_frame *frame = calloc(1, sizeof(*frame) + size);
    cr_assert_not_null(frame);
    frame->from = from;
    frame->to = to;
    for (unsigned i = 0; i < count; i++) {
        if (parts[i].size > 0)
            memcpy(frame->data + frame->size, parts[i].data, parts[i].size);
        frame->size += parts[i].size;
    }
    return frame;
}

static void push(uint16_t from, uint16_t to, const struct slice *parts, unsigned count)
{
    struct small_frame *frame = frame_of(from, to, parts, count);
    small.sent_bytes += frame->size;
    *small.frames_tail = frame;
    small.frames_tail = &frame->next;
}

static void push_lane(struct small_lane *lane, struct small_frame *frame)
{
    if (lane->frames == NULL)
        lane->tail = &lane->frames;
    *lane->tail = frame;
    lane->tail = &frame->next;
    lane->sent++;
}

static bool env_send_direct(void *arg, uint16_t to, const struct slice *parts, unsigned count)
{
    const struct small_node *node = arg;
    struct small_lane *lane = &small.lanes[node->id][to];
    if (!lane->open)
        return false;
    push_lane(lane, frame_of(node->id, to, parts, count));
    return true;
}

void small_lane_place(uint16_t from, uint16_t to, const void *data, size_t size)
{
    const struct slice part = {data, size};
    push_lane(&small.lanes[from][to], frame_of(from, to, &part, 1));
}

static struct small_frame *lane_next(uint16_t from, uint16_t to)
{
    struct small_frame *frame = small.lanes[from][to].frames;
    if (frame != NULL)
        small.lanes[from][to].frames = frame->next;
    return frame;
}

void small_lane_look(uint16_t from, uint16_t to)
{
    struct small_frame *frame;
    while ((frame = lane_next(from, to)) != NULL) {
        host_direct_message(small.nodes[to].host, from, frame->data, frame->size);
        free(frame);
    }
}

static void env_seal_direct(void *arg, uint16_t from)
{
    const struct small_node *node = arg;
    small.sealed += small.lanes[from][node->id].open;
    small.lanes[from][node->id].open = false;
    small_lane_look(from, node->id);
}

void small_lane_open(uint16_t from, uint16_t to)
{
    struct small_lane *lane = &small.lanes[from][to];
    lane->session++;
    host_direct_in(small.nodes[to].host, from, small.nodes[from].incarnation, lane->session); /* seals the former one */
    cr_assert(lane->frames == NULL);
    lane->open = true;
    lane->sent = 0;
    lane->incarnation = small.nodes[to].incarnation;
    host_direct_out(small.nodes[from].host, to, lane->session);
}

/* What was placed by a process that has ended stays; the memory of the process itself goes with it. */
static void lanes_of_the_dead(uint16_t id)
{
    struct small_frame *frame;
    for (uint16_t from = 1; from <= SMALL_NODES_MAX; from++) {
        while ((frame = lane_next(from, id)) != NULL)
            free(frame);
        small.lanes[from][id].sent = 0;
    }
}

static void lanes_step(uint16_t to)
{
    for (uint16_t from = 1; from <= small.count; from++) {
        if (small.nodes[to].up && !small.blind[to] && small.lanes[from][to].incarnation == small.nodes[to].incarnation)
            small_lane_look(from, to);
        if (small.nodes[from].up && small.lanes[from][to].sent > 0)
            host_direct_placed(small.nodes[from].host, to, small.lanes[from][to].sent);
    }
}

static void env_send_peer(void *arg, uint16_t to, const struct slice *parts, unsigned count)
{
    const struct small_node *node = arg;
    if (to <= small.count && !small.cut[node->id][to])
        push(node->id, to, parts, count);
}

static void env_send_client(void *arg, void *to, const struct slice *parts, unsigned count, struct buf *payload,
                            uint32_t offset, uint32_t size)
{
    struct small_link *link = to;
    (void)arg;
    link->size = 0;
    for (unsigned i = 1; i < count; i++)
        for (size_t k = 0; k < parts[i].size && link->size < sizeof(link->body); k++)
            link->body[link->size++] = ((const uint8_t *)parts[i].data)[k];
    for (uint32_t k = 0; k < size && link->size < sizeof(link->body); k++)
        link->body[link->size++] = payload->data[offset + k];
    memcpy(&link->header, parts[0].data, sizeof(link->header));
    if (link->header.type == WIRE_EVENT)
        link->events++;
    else
        link->replies++;
}

static uint64_t env_client_pending(void *arg, void *link)
{
    (void)arg;
    (void)link;
    return small.pending;
}

static enum sluice_status env_persist(void *arg, const struct wal_record *record)
{
    struct small_node *node = arg;
    if (node->record_count == node->record_capacity) {
        node->record_capacity = node->record_capacity == 0 ? 256 : 2 * node->record_capacity;
        node->records = realloc(node->records, node->record_capacity * sizeof(*node->records));
        cr_assert_not_null(node->records);
    }
    node->records[node->record_count++] = *record;
    if (record->entry.body != NULL)
        buf_ref(record->entry.body);
    return SLUICE_OK;
}

static uint64_t env_persist_submit(void *arg)
{
    return ++((struct small_node *)arg)->submitted;
}

static bool env_owns(void *arg, uint32_t shard, const char *key, size_t size)
{
    (void)arg;
    if (small.foreign != NULL && size == strlen(small.foreign) && memcmp(key, small.foreign, size) == 0)
        return false;
    return shard == 1 || shard == small.shard;
}

static enum sluice_status env_map_apply(void *arg, const struct entry *entry, struct versions *versions,
                                        struct machine_outcome *outcome, char **reply)
{
    (void)arg;
    (void)outcome;
    (void)reply;
    return versions_apply(versions, entry, NULL, 0, NULL, 0);
}

static void env_control(void *arg, void *link, const struct wire_header *header, const void *body)
{
    struct small_node *node = arg;
    (void)body;
    if (header->type == WIRE_MAP)
        host_reply(node->host, link, header, SLUICE_OK, 0, NULL, 0);
}

static void env_role(void *arg, uint32_t group, uint64_t epoch, bool leading)
{
    (void)arg;
    (void)group;
    (void)epoch;
    (void)leading;
}

static void env_caught_up(void *arg, uint32_t group, uint64_t epoch)
{
    struct small_node *node = arg;
    (void)epoch;
    host__replica(node->host, group)->paxos.options.amnesiac = false;
}

static void env_members(void *arg, uint32_t group, uint64_t epoch, uint64_t members)
{
    (void)group;
    (void)epoch;
    ((struct small_node *)arg)->members = members;
}

static void env_code(void *arg, struct host_coding *coding)
{
    struct small_node *node = arg;
    coding->next = node->coding;
    node->coding = coding;
    node->codings++;
}

struct host_coding *small_take_coding(struct small_node *node)
{
    struct host_coding *coding = node->coding;
    if (coding != NULL)
        node->coding = coding->next;
    return coding;
}

static void env_installed(void *arg, uint32_t group, uint64_t epoch)
{
    (void)group;
    (void)epoch;
    ((struct small_node *)arg)->installed++;
}

static void env_fatal(void *arg, enum sluice_status status, const char *what)
{
    cr_assert_fail("node %u cannot go on: %s: %s", ((struct small_node *)arg)->id, what, sluice_status_text(status));
}

void small_start(uint16_t id)
{
    struct small_node *node = &small.nodes[id];
    const struct host_env env = {
        .arg = node,
        .monotonic_ns = env_monotonic,
        .realtime_ns = env_realtime,
        .send_peer = env_send_peer,
        .send_direct = env_send_direct,
        .seal_direct = env_seal_direct,
        .send_client = env_send_client,
        .client_pending = env_client_pending,
        .persist = env_persist,
        .persist_submit = env_persist_submit,
        .owns = env_owns,
        .map_apply = env_map_apply,
        .control = env_control,
        .role = env_role,
        .caught_up = env_caught_up,
        .members = env_members,
        .code = env_code,
        .installed = env_installed,
        .fatal = env_fatal,
    };
    struct host_options options = small.options;
    options.seed = id;
    options.store = small.stores[id];
    options.pairs = (struct pairs_options){.node = id,
                                           .incarnation = ++node->incarnation,
                                           .lease_ns = 60 * SMALL_MS,
                                           .beat_ns = 20 * SMALL_MS,
                                           .idle_lease_ns = 300 * SMALL_MS,
                                           .idle_beat_ns = 100 * SMALL_MS,
                                           .idle_after_ns = 1000 * SMALL_MS,
                                           .drift_ppm = 1000,
                                           .ceiling_ahead_ns = 250 * SMALL_MS};
    cr_assert(!node->up);
    node->id = id;
    node->up = true;
    cr_assert_eq(host_create(&options, &env, &node->host), SLUICE_OK);
    for (size_t i = 0; i < node->record_count; i++)
        cr_assert_eq(host_recover(node->host, &node->records[i]), SLUICE_OK);
    if (small.timeline != NULL)
        host_restore_timeline(node->host, small.timeline->spans, small.timeline->count);
    host_start(node->host);
    for (uint16_t other = 1; other <= small.count; other++)
        host_peer_add(node->host, other);
    struct host_group group = {.group = 1,
                               .epoch = small.epoch == 0 ? 1 : small.epoch,
                               .memory_only = small.memory_only,
                               .triggers = small.triggers,
                               .amnesiac = small.memory_only && node->incarnation > 1,
                               .since = small.joined >> id & 1,
                               .lost = (small.lost >> id & 1) != 0};
    for (uint16_t other = 1; other <= small.count; other++)
        if (small.founders == 0 || (small.founders >> other & 1) != 0)
            group.replicas[group.replica_count++] = other;
    cr_assert_eq(host_group_add(node->host, &group), SLUICE_OK);
}

void small_stop(uint16_t id)
{
    struct small_node *node = &small.nodes[id];
    cr_assert(node->up);
    node->up = false;
    host_destroy(node->host);
    node->host = NULL;
    lanes_of_the_dead(id);
}

void small_open(uint32_t count)
{
    memset(&small, 0, sizeof(small));
    log_set_level(LOG_LEVEL_NONE);
    small.options.window = 64;
    small.now = 1000 * SMALL_MS;
    small.wall = UINT64_C(1700000000) * 1000 * SMALL_MS;
    small.count = count;
    small.frames_tail = &small.frames;
}

void small_close(void)
{
    for (uint16_t id = 1; id <= SMALL_NODES_MAX; id++) {
        struct small_node *node = &small.nodes[id];
        if (node->up)
            small_stop(id);
        for (size_t i = 0; i < node->record_count; i++)
            buf_unref(node->records[i].entry.body);
        free(node->records);
        while (node->coding != NULL)
            host_coding_free(small_take_coding(node));
    }
    while (small.frames != NULL) {
        struct small_frame *next = small.frames->next;
        free(small.frames);
        small.frames = next;
    }
    memset(&small, 0, sizeof(small));
}

static void deliver(struct small_frame *frame)
{
    struct small_node *node = &small.nodes[frame->to];
    if (node->up && !small.cut[frame->from][frame->to] && (small.filter == NULL || small.filter(frame)))
        host_peer_message(node->host, frame->from, frame->data, frame->size);
    free(frame);
}

static void step(void)
{
    for (int turn = 0; turn < 8; turn++) {
        struct small_frame *list = small.frames;
        small.frames = NULL;
        small.frames_tail = &small.frames;
        for (uint16_t id = 1; id <= small.count; id++)
            if (small.nodes[id].up)
                host_begin(small.nodes[id].host);
        while (list != NULL) {
            struct small_frame *next = list->next;
            deliver(list);
            list = next;
        }
        for (uint16_t id = 1; id <= small.count; id++) {
            struct small_node *node = &small.nodes[id];
            lanes_step(id);
            if (!node->up)
                continue;
            if (node->tickets < node->submitted && !node->stalled) {
                node->tickets = node->submitted;
                host_persisted(node->host, node->tickets);
            }
            host_tick(node->host);
            host_flush(node->host);
            exporter_drain(node->host->refill.exporter); /* the clock does not wait for threads */
        }
    }
}

void small_cut_off(uint16_t id)
{
    for (uint16_t other = 1; other <= small.count; other++)
        small.cut[id][other] = small.cut[other][id] = other != id;
}

void small_run(uint64_t ns)
{
    for (uint64_t end = small.now + ns; small.now < end; small.now += SMALL_MS)
        step();
}

bool small_until(bool (*condition)(void), uint64_t ns)
{
    for (uint64_t end = small.now + ns; small.now < end && !condition(); small.now += SMALL_MS)
        step();
    return condition();
}

struct replica *small_replica(uint16_t id)
{
    return host__replica(small.nodes[id].host, 1);
}

uint16_t small_leader(void)
{
    for (uint16_t id = 1; id <= small.count; id++)
        if (small.nodes[id].up && small_replica(id)->leading)
            return id;
    return 0;
}

static bool led(void)
{
    return small_leader() != 0;
}

uint16_t small_wait_leader(void)
{
    cr_assert(small_until(led, 5000 * SMALL_MS), "nobody leads");
    return small_leader();
}

void small_send_operation(uint16_t id, struct small_link *link, const char *key, struct wire_operation operation,
                          const void *value, size_t size, uint64_t deadline)
{
    static uint64_t requests;
    size_t key_size = strlen(key), operation_size = wire_operation_bytes(key_size, small.type.size, size);
    size_t body_size = sizeof(struct wire_command) + operation_size;
    uint8_t *data = calloc(1, sizeof(struct wire_header) + body_size);
    struct wire_header header = {.map_epoch = small.map_epoch,
                                 .magic = WIRE_MAGIC,
                                 .version = WIRE_VERSION,
                                 .type = WIRE_WRITE,
                                 .body_size = (uint32_t)body_size,
                                 .request_id = ++requests,
                                 .shard = small.shard == 0 ? 1 : small.shard};
    const struct wire_command command = {.version = 1,
                                         .kind = WIRE_COMMAND_WRITE,
                                         .operation_count = 1,
                                         .size = (uint32_t)body_size,
                                         .client = small.client,
                                         .sequence = small.client == 0 ? 0 : small.sequence,
                                         .deadline = deadline,
                                         .idempotency = {small.keyed},
                                         .request_digest = small.digest};
    operation.key_size = (uint16_t)key_size;
    operation.content_type_size = (uint16_t)small.type.size;
    operation.value_size = (uint32_t)size;
    operation.size = (uint32_t)operation_size;
    if (small.object_time != 0) {
        operation.flags |= WIRE_OBJECT_TIME;
        operation.object_time = small.object_time;
    }
    uint8_t *body = data + sizeof(header);
    memcpy(body, &command, sizeof(command));
    memcpy(body + sizeof(command), &operation, sizeof(operation));
    memcpy(body + sizeof(command) + sizeof(operation), key, key_size);
    if (small.type.size > 0)
        memcpy(body + sizeof(command) + sizeof(operation) + key_size, small.type.data, small.type.size);
    memcpy(body + sizeof(command) + wire_operation_value_offset(key_size, small.type.size), value, size);
    header.body_crc = crc32c(body, body_size);
    memcpy(data, &header, sizeof(header));
    host_client_message(small.nodes[id].host, link, data, sizeof(header) + body_size);
    free(data);
}

void small_send_write(uint16_t id, struct small_link *link, const char *key, const void *value, size_t size,
                      uint64_t deadline)
{
    small_send_operation(id, link, key, (struct wire_operation){.kind = WIRE_PUT}, value, size, deadline);
}

void small_send_patch(uint16_t id, struct small_link *link, const char *key, enum wire_codec codec, const void *patch,
                      size_t size, uint64_t if_version)
{
    const struct wire_delta delta = {.codec = (uint8_t)codec, .bytes = (uint32_t)size};
    uint8_t *value = malloc(sizeof(delta) + size);
    memcpy(value, &delta, sizeof(delta));
    memcpy(value + sizeof(delta), patch, size);
    const struct wire_operation operation = {
        .kind = WIRE_PATCH, .flags = (uint8_t)(if_version == 0 ? 0 : WIRE_IF_VERSION), .if_version = if_version};
    small_send_operation(id, link, key, operation, value, sizeof(delta) + size, 0);
    free(value);
}

void small_send_patches(uint16_t id, struct small_link *link, const char *key, uint16_t count, enum wire_codec codec,
                        const void *patch, size_t size)
{
    const struct wire_delta delta = {.codec = (uint8_t)codec, .bytes = (uint32_t)size};
    struct wire_command command = {.version = 1, .kind = WIRE_COMMAND_WRITE, .operation_count = count};
    struct wire_header header = {
        .magic = WIRE_MAGIC, .version = WIRE_VERSION, .type = WIRE_WRITE, .request_id = 1, .shard = 1};
    const size_t room = wire_operation_bytes(strlen(key) + 8, 0, sizeof(delta) + size);
    uint8_t *data = calloc(1, sizeof(header) + sizeof(command) + count * room), *body = data + sizeof(header);
    size_t at = sizeof(command);
    for (uint32_t i = 0; i < count; i++) {
        char name[64];
        int name_size = snprintf(name, sizeof(name), "%s%u", key, i);
        const struct wire_operation operation = {
            .kind = WIRE_PATCH,
            .key_size = (uint16_t)name_size,
            .value_size = (uint32_t)(sizeof(delta) + size),
            .size = (uint32_t)wire_operation_bytes((size_t)name_size, 0, sizeof(delta) + size)};
        uint8_t *value = body + at + wire_operation_value_offset((size_t)name_size, 0);
        memcpy(body + at, &operation, sizeof(operation));
        memcpy(body + at + sizeof(operation), name, (size_t)name_size);
        memcpy(value, &delta, sizeof(delta));
        memcpy(value + sizeof(delta), patch, size);
        at += operation.size;
    }
    command.size = header.body_size = (uint32_t)at;
    memcpy(body, &command, sizeof(command));
    header.body_crc = crc32c(body, at);
    memcpy(data, &header, sizeof(header));
    host_client_message(small.nodes[id].host, link, data, sizeof(header) + at);
    free(data);
}

void small_send_get(uint16_t id, struct small_link *link, const char *key, uint32_t flags)
{
    static uint64_t requests;
    uint8_t data[sizeof(struct wire_header) + sizeof(struct wire_query) + 1024] __attribute__((aligned(8))) = {0};
    size_t key_size = strlen(key);
    const struct wire_query query = {.version = 1,
                                     .key_size = (uint16_t)key_size,
                                     .offset = small.part_offset,
                                     .length = small.part_size == 0 ? UINT64_MAX : small.part_size};
    const struct wire_header header = {.magic = WIRE_MAGIC,
                                       .version = WIRE_VERSION,
                                       .type = WIRE_GET,
                                       .body_size = (uint32_t)(sizeof(query) + key_size),
                                       .request_id = ++requests,
                                       .shard = 1,
                                       .flags = flags};
    memcpy(data, &header, sizeof(header));
    memcpy(data + sizeof(header), &query, sizeof(query));
    memcpy(data + sizeof(header) + sizeof(query), key, key_size);
    host_client_message(small.nodes[id].host, link, data, sizeof(header) + header.body_size);
}

static struct small_link *waited;

static bool answered(void)
{
    return waited->replies > 0;
}

void small_put(const char *key, const void *value, size_t size)
{
    static struct small_link link;
    for (int i = 0; i < 100; i++) {
        memset(&link, 0, sizeof(link));
        waited = &link;
        small_send_write(small_wait_leader(), &link, key, value, size, 0);
        if (small_until(answered, 1000 * SMALL_MS) && link.header.status == SLUICE_OK)
            return;
        small_run(5 * SMALL_MS);
    }
    cr_assert_fail("a write was answered by status %u: %.*s", link.header.status, (int)link.size, (char *)link.body);
}

enum sluice_status small_get(const char *key, char *value, size_t room)
{
    static struct small_link link;
    memset(&link, 0, sizeof(link));
    waited = &link;
    small_send_get(small_wait_leader(), &link, key, 0);
    cr_assert(small_until(answered, 6000 * SMALL_MS), "a read was not answered");
    struct wire_record_view view;
    size_t offset = 0;
    if (link.header.status == SLUICE_OK && wire_record_next(link.body, link.size, &offset, &view) == 1) {
        size_t size = view.record->carried_size < room ? view.record->carried_size : room;
        memcpy(value, view.value, size);
        if (size < room)
            value[size] = 0;
    }
    return (enum sluice_status)link.header.status;
}

void small_inject(uint16_t from, uint16_t to, const void *data, size_t size)
{
    const struct slice part = {data, size};
    push(from, to, &part, 1);
}

const struct pattern *small_key_pattern(const char *key)
{
    static struct pattern *pattern;
    char error[256];
    if (pattern == NULL)
        cr_assert_eq(pattern_compile(WIRE_PATTERN_KEY, key, strlen(key), &pattern, error, sizeof(error)), SLUICE_OK);
    return pattern;
}

/* The collector of chunks and the commit of an upload, before a node that answers as each test tells it. */
#include "api/sluice_large.h"
#include "client/large/collect.h"
#include "protocol/large.h"
#include "protocol/query/layout__.h"
#include "tests/unit/client/fake.h"

#define ID         "30000000aaaaaaaaaaaaaaaaaaaaaaaa"
#define RECORD_KEY LARGE_POOL_PREFIX "30000000/u/" ID
#define KEY        "model"
#define SIZE       (UINT64_C(100) << 20)

static struct {
    struct large_record record;
    enum sluice_status get, history; /* the answers about KEY */
    unsigned passes, stores, puts;
    struct large_record stored;
    uint64_t closed, deadline; /* the time of the last read of KEY, and the latest deadline of a put */
} store;

static void reply_record(struct fake *node, struct fabric_link *link, const struct wire_header *header)
{
    const size_t key_size = strlen(RECORD_KEY), value_size = sizeof(store.record) + strlen(KEY);
    const struct wire_record head = {.flags = WIRE_RECORD_VALUE,
                                     .key_size = (uint16_t)key_size,
                                     .value_size = (uint32_t)value_size,
                                     .carried_size = (uint32_t)value_size,
                                     .shard = 5,
                                     .version = 1,
                                     .time = 1};
    uint8_t body[256] = {0}, *at = mempcpy(body, &head, sizeof(head));
    at = mempcpy(mempcpy(mempcpy(at, RECORD_KEY, key_size), &store.record, sizeof(store.record)), KEY, strlen(KEY));
    fake_reply(node, link, header, SLUICE_OK, 0, body, (size_t)(at - body));
}

static void take_write(struct fake *node, struct fabric_link *link, const struct wire_header *header,
                       const uint8_t *body)
{
    const struct wire_command *command = (const void *)body;
    struct wire_operation_view view = {0};
    size_t offset = 0;
    cr_assert(wire_operation_next(command, &offset, &view));
    if (header->shard != 5) {
        store.puts++;
        store.deadline = command->deadline > store.deadline ? command->deadline : store.deadline;
        node->bed->time += 100 * NS_PER_S;
        fake_refuse(node, link, header, SLUICE_DEADLINE, "too late");
        return;
    }
    if (store.stores++ == 0)
        memcpy(&store.stored, view.value, sizeof(store.stored));
    fake_written(node, link, header, body);
}

static void script(struct fake *node, struct fabric_link *link, const struct wire_header *header, const uint8_t *body)
{
    if (header->type == WIRE_WRITE) {
        take_write(node, link, header, body);
    } else if (header->type == WIRE_TIME || header->type == WIRE_PINS) {
        fake_reply(node, link, header, SLUICE_OK, 0, NULL, 0);
    } else if (header->shard == 5) {
        store.passes += header->type == WIRE_LIST;
        reply_record(node, link, header);
    } else {
        if (header->type == WIRE_GET)
            store.closed = ((const struct wire_query *)(const void *)body)->at;
        fake_refuse(node, link, header, header->type == WIRE_GET ? store.get : store.history, "as the test says");
    }
}

static void open_store(struct bed *bed, enum large_state state, uint64_t until_ns)
{
    memset(&store, 0, sizeof(store));
    store.record = (struct large_record){
        .format = 1, .state = (uint8_t)state, .key_size = strlen(KEY), .size = SIZE, .until_ns = until_ns};
    bed_open(bed, 1, script);
    bed->time += 1000 * NS_PER_S;
    bed_map(bed,
            ",{\"prefix\":\"" LARGE_POOL_PREFIX "30000000\",\"kind\":\"persistent\",\"state\":\"live\",\"replicas\":3,"
            "\"affinity\":null,\"shards\":[5],\"retention\":{},\"lateness\":\"0\"}",
            ",{\"id\":5,\"epoch\":1,\"replicas\":[{\"node\":1,\"incarnation\":\"0\"}]}", 6);
    bed_idle(bed, 100);
}

/* The state that the collector stores first; 0: it writes nothing. */
static unsigned collect(enum large_state state, uint64_t until_ns, enum sluice_status get, enum sluice_status history)
{
    struct bed bed;
    struct large_collector *collector = large_collector_create(1, 400 * NS_PER_MS);
    open_store(&bed, state, until_ns);
    store.get = get;
    store.history = history;
    large_collector_start(collector, bed.client);
    bed_wait(&bed, &store.passes, 2, 60000);
    bed_close(&bed);
    large_collector_destroy(collector);
    return store.stored.state;
}

Test(large, an_upload_without_a_version_is_opened_before_it_dies)
{
    cr_assert_eq(collect(LARGE_SEALED, 77, SLUICE_GONE, SLUICE_NOT_FOUND), LARGE_OPEN);
    cr_assert_eq(store.closed, 77, "the key's shard has closed the time of the seal");
    cr_assert_eq(collect(LARGE_OPEN, 77, SLUICE_GONE, SLUICE_NOT_FOUND), LARGE_DEAD);
}

Test(large, the_collector_waits_for_the_end_of_a_seal)
{
    cr_assert_eq(collect(LARGE_SEALED, UINT64_MAX / 2, SLUICE_NOT_FOUND, SLUICE_NOT_FOUND), 0);
}

Test(large, the_collector_writes_nothing_after_an_ambiguous_answer)
{
    static const enum sluice_status ambiguous[] = {SLUICE_UNAVAILABLE, SLUICE_DEADLINE, SLUICE_CORRUPT, SLUICE_MEMORY};
    for (size_t i = 0; i < sizeof(ambiguous) / sizeof(ambiguous[0]); i++) {
        cr_assert_eq(collect(LARGE_SEALED, 77, ambiguous[i], SLUICE_NOT_FOUND), 0);
        cr_assert_eq(collect(LARGE_SEALED, 77, SLUICE_NOT_FOUND, ambiguous[i]), 0);
        cr_assert_eq(collect(LARGE_OPEN, 0, SLUICE_NOT_FOUND, ambiguous[i]), 0);
    }
    cr_assert_eq(collect(LARGE_OPEN, 0, SLUICE_NOT_FOUND, SLUICE_GONE), 0, "a history that was cut off");
}

Test(large, a_commit_never_renews_its_deadline_beyond_the_seal)
{
    struct bed bed;
    struct got got = {0};
    const struct sluice_operation put = {.kind = SLUICE_PUT, .key = KEY, .key_size = strlen(KEY), .data_size = SIZE};
    open_store(&bed, LARGE_OPEN, 0);
    sluice_upload_commit(bed.client, ID, &(struct sluice_write){.operations = &put, .operation_count = 1}, got_answer,
                         &got);
    bed_run(&bed, &got.done, 10000);
    cr_assert_neq(got.status, SLUICE_OK);
    cr_assert_geq(store.puts, 2, "%s", got.detail);
    cr_assert_eq(store.stored.state, LARGE_SEALED);
    cr_assert_eq(store.deadline, store.stored.until_ns);
    got_free(&got);
    bed_close(&bed);
}

Test(large, only_a_commit_writes_a_descriptor)
{
    struct bed bed;
    struct got got = {0};
    const struct sluice_large forged = large_make(ID, SIZE, 0);
    const struct sluice_operation put = {.kind = SLUICE_PUT,
                                         .key = KEY,
                                         .key_size = strlen(KEY),
                                         .content_type = (const char *)&forged,
                                         .content_type_size = sizeof(forged),
                                         .data = ""};
    open_store(&bed, LARGE_OPEN, 0);
    sluice_write(bed.client, &(struct sluice_write){.operations = &put, .operation_count = 1}, got_answer, &got);
    bed_run(&bed, &got.done, 1000);
    cr_assert_eq(got.status, SLUICE_INVALID);
    cr_assert_eq(store.puts, 0);
    got_free(&got);
    bed_close(&bed);
}

/* A refused effect of a run stays refused for every sender, whatever happens to the pools of its key. */
#include "client/lambda/runs/runs.h"
#include "protocol/lambda/refusals.h"
#include "tests/unit/client/fake.h"

#define POOL(prefix, kind, shard)                                                                                      \
    ",{\"prefix\":\"" prefix "\",\"kind\":\"" kind "\",\"state\":\"live\",\"replicas\":3,\"affinity\":null,"           \
    "\"shards\":[" #shard "],\"retention\":{},\"lateness\":\"0\"}"
#define SHARD(id) ",{\"id\":" #id ",\"epoch\":1,\"replicas\":[{\"node\":1,\"incarnation\":\"0\"}]}"

static struct bed bed;
/* What each shard knows of the one identity. */
static struct {
    bool has;
    enum sluice_status status;
} ledgers[8];
static unsigned requests, applied;
static bool creates_pool; /* during the next request */

static void map_stored(void)
{
    bed_map(&bed, POOL("a", "persistent", 5) POOL("a/b", "persistent", 7), SHARD(5) SHARD(7), 8);
}

static void shard(struct fake *node, struct fabric_link *link, const struct wire_header *header, const uint8_t *body)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    cr_assert_eq(wire_command_read(body, header->body_size, &command, &why), SLUICE_OK, "%s", why);
    cr_assert(command->client == 77 && command->sequence == 12 && header->shard != 6);
    const bool refuses = (wire_run_of(command)->flags & WIRE_RUN_REFUSES) != 0;
    requests++;
    if (creates_pool)
        map_stored();
    if (creates_pool && !refuses) {
        creates_pool = false;
        fake_refuse(node, link, header, SLUICE_STALE_MAP, "the key now belongs to another pool");
        return;
    }
    creates_pool = false;
    if (!ledgers[header->shard].has) {
        const uint64_t status = refuses ? wire_operation_first(command).operation->if_version : SLUICE_OK;
        ledgers[header->shard].status = (enum sluice_status)status;
        ledgers[header->shard].has = status != REFUSAL_NONE;
        applied += !refuses;
    }
    fake_reply(node, link, header, ledgers[header->shard].status, 0, NULL, 0);
}

static void start(void)
{
    bed_open(&bed, 1, shard);
    bed_map(&bed, POOL("a", "persistent", 5) POOL("a/b", "trigger", 6), SHARD(5) SHARD(6), 7);
    bed_idle(&bed, 200);
}

static void stop(void)
{
    bed_close(&bed);
}

TestSuite(refusals, .init = start, .fini = stop);

/* Of a run under the map with this epoch. */
static enum sluice_status respond_to(enum run_request_kind kind, uint64_t epoch)
{
    struct got got = {0};
    struct run_request request = {
        .kind = kind,
        .status = SLUICE_TRIGGER_POOL,
        .write = {.client = 77, .sequence = 12, .map_stamp = epoch, .key = "a/b/c", .key_size = 5, .value = ""}};
    sluice__run_request(bed.client, &request, 0, got_answer, &got);
    bed_run(&bed, &got.done, 2000);
    const enum sluice_status status = got.status;
    got_free(&got);
    return status;
}

Test(refusals, a_late_sender_meets_the_refusal_in_the_enclosing_pool)
{
    const uint64_t epoch = bed.epoch;
    cr_assert_eq(respond_to(RUN_REQUEST_REFUSE, epoch), SLUICE_TRIGGER_POOL);
    bed_map(&bed, "", "", 7);
    bed_idle(&bed, 200);
    cr_assert_eq(respond_to(RUN_REQUEST_WRITE, epoch), SLUICE_TRIGGER_POOL);
    cr_assert_eq(applied, 0);
}

Test(refusals, a_late_sender_does_not_take_the_write_to_a_new_pool)
{
    const uint64_t epoch = bed.epoch;
    cr_assert_eq(respond_to(RUN_REQUEST_REFUSE, epoch), SLUICE_TRIGGER_POOL);
    map_stored();
    bed_idle(&bed, 200);
    cr_assert_eq(respond_to(RUN_REQUEST_WRITE, epoch), SLUICE_TRIGGER_POOL);
    cr_assert_eq(applied, 0);
}

Test(refusals, a_write_that_a_new_pool_has_applied_meanwhile_is_not_refused)
{
    ledgers[7].has = creates_pool = true;
    cr_assert_eq(respond_to(RUN_REQUEST_REFUSE, bed.epoch), SLUICE_OK);
}

Test(refusals, a_write_follows_its_key_only_after_it_has_asked_the_ledgers)
{
    bed_map(&bed, POOL("a", "persistent", 5), SHARD(5), 7);
    bed_idle(&bed, 200);
    const uint64_t epoch = bed.epoch;
    creates_pool = true;
    cr_assert_eq(respond_to(RUN_REQUEST_WRITE, epoch), SLUICE_AGAIN);
    cr_assert_eq(applied, 0);
    cr_assert_eq(respond_to(RUN_REQUEST_WRITE, epoch), SLUICE_OK);
    cr_assert(applied == 1 && ledgers[7].has && !ledgers[5].has);
}

Test(refusals, a_write_to_a_pool_that_its_run_has_known_takes_one_request)
{
    map_stored();
    bed_idle(&bed, 200);
    cr_assert_eq(respond_to(RUN_REQUEST_WRITE, bed.epoch), SLUICE_OK);
    cr_assert_eq(requests, 1);
}

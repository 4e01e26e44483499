/* The results of old events that may build on each other, when the shard's verdicts arrive in any order. */
#include "client/lambda/runs/runs__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/lambda/backfill/precedence.h"
#include "protocol/stored_type.h"
#include "tests/unit/client/fake.h"

#define RESULTS 3

/* The shard responds to nothing by itself, so every write stays under way. */
static struct {
    struct question {
        struct fake *node;
        struct fabric_link *link;
        struct wire_header header;
    } questions[RESULTS];
    unsigned asked, written;
    bool backdated[RESULTS];
} shard;

static void notes(struct fake *node, struct fabric_link *link, const struct wire_header *header, const uint8_t *body)
{
    if (header->type != WIRE_WRITE) {
        cr_assert_lt(shard.asked, RESULTS);
        shard.questions[shard.asked++] = (struct question){node, link, *header};
        return;
    }
    const struct wire_command *command = (const void *)body;
    const struct wire_operation_view put = wire_operation_first(command);
    const struct stored_type type = stored_type_read(put.content_type, put.operation->content_type_size);
    shard.backdated[command->sequence - 1] = labels_backdated(type.labels, type.labels_size);
    shard.written++;
}

/* Sends three results to one key. The verdicts come in `order`, and let only result number `newest` become current. */
static void send_results(const unsigned order[RESULTS], unsigned newest)
{
    struct bed bed;
    struct run_past *past = nullptr;
    struct lambda_write writes[RESULTS];
    struct got got[RESULTS] = {};
    bed_open(&bed, 1, notes);
    cr_assert_eq(run_past__of(bed.client, &(struct run_feed){.id = 7, .shard = 1, .generation = 1}, &past), SLUICE_OK);
    for (unsigned i = 0; i < RESULTS; i++) {
        writes[i] = (struct lambda_write){
            .client = 7,
            .sequence = i + 1,
            .origin = {.time = i + 1, .object_time = i + 1, .id = 1, .hops = 1, .cycle_hops = RUN_ORIGIN_DATED},
            .builds_since = 100,
            .key = "total",
            .key_size = 5,
            .value = "1",
            .value_size = 1};
        run__write(bed.client, &(struct sluice_call){}, &writes[i], got_answer, &got[i]);
        bed_wait(&bed, &shard.asked, i + 1, 2000);
    }
    for (unsigned i = 0; i < RESULTS; i++) {
        const struct question *question = &shard.questions[order[i]];
        const struct wire_precedence verdict = {
            .guard = 1, .verdict = order[i] == newest ? PRECEDENCE_CURRENT : PRECEDENCE_BACKDATED};
        fake_reply(question->node, question->link, &question->header, SLUICE_OK, 0, &verdict, sizeof(verdict));
        bed_wait(&bed, &shard.written, i + 1, 2000);
    }
    bed_close(&bed);
    for (unsigned i = 0; i < RESULTS; i++)
        got_free(&got[i]);
}

Test(verdicts, an_older_result_stays_history_if_the_newest_one_s_verdict_comes_first)
{
    send_results((unsigned[]){0, 2, 1}, 2);
    cr_assert(shard.backdated[0] && shard.backdated[1]);
    cr_assert_not(shard.backdated[2]);
}

Test(verdicts, all_results_after_a_current_one_become_current)
{
    send_results((unsigned[]){0, 2, 1}, 0);
    cr_assert_not(shard.backdated[0] || shard.backdated[1] || shard.backdated[2]);
}

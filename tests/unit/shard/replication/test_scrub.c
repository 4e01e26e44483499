/* The scrub beside a faulty peer. */
#include <criterion/criterion.h>

#include "core/shard/scrub/scrub__.h"
#include "tests/unit/shard/stalls.h"

static bool awaits_digests(void)
{
    return small.nodes[1].host->scrub->step == STEP_DIGESTS;
}

/* The peers have no scrub, so the test responds for them. */
static void respond(uint16_t from, const struct verify_place *to)
{
    const struct scrub *scrub = small.nodes[1].host->scrub;
    const struct scrub_message response = {
        .type = SCRUB_DIGESTS, .epoch = scrub->request.epoch, .id = scrub->request.id, .to = *to};
    struct bytes body = {0};
    cr_assert_eq(scrub_message_write(&response, &body), SLUICE_OK);
    scrub__message(scrub->visit.replica, from, body.data, body.size);
    bytes_free(&body);
}

Test(scrub, a_peer_whose_range_does_not_advance_is_left_out, .fini = small_close, .timeout = 60)
{
    const struct verify_place place = {.number = 1, .key_size = 1, .key = "a"};
    small_open(3);
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    (void)small_wait_leader();
    small_put("b", "value", 5);
    struct host *host = small.nodes[1].host;
    cr_assert_eq(scrub_enable(host, &(struct scrub_options){0}, NULL), SLUICE_OK);
    scrub_request(host);
    for (int range = 0; range < 2; range++) {
        cr_assert(small_until(awaits_digests, 30000 * SMALL_MS));
        respond(2, &place);
        respond(3, &place);
        small_run(500 * SMALL_MS);
    }
    cr_assert(scrub_running(host)->shards_done == 1 && scrub_running(host)->incomplete_shards == 1);
}

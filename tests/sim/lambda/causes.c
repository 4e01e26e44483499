/* At the end of a run, each replica must lead from every output of the lambda to the event that the output's value
 * names, whatever failovers, snapshots and repairs have made of its log. */
#include <stdlib.h>
#include <string.h>

#include "core/shard/read/read_author.h"
#include "protocol/lambda/author.h"
#include "tests/sim/lambda/lambdas.h"

struct search {
    uint32_t group; /* of the events */
    uint32_t turn;  /* among the replicas */
};

/* `record` borrows from `body`. */
static enum sluice_status ask(uint32_t group, uint32_t turn, const struct query *query, struct bytes *body,
                              struct wire_author *author, struct wire_record_view *record)
{
    uint64_t nodes = sim_wanted(group), damaged;
    ASSERT(nodes != 0);
    for (turn %= paxos_mask_count(nodes); turn > 0; turn--)
        nodes &= nodes - 1;
    struct replica *replica = host__replica(sim.nodes[__builtin_ctzll(nodes)].host, group);
    body->size = 0;
    enum sluice_status status = read_author__reply(replica, query, 0, body, &damaged);
    if (status == SLUICE_OK && !author_read(body->data, body->size, author, record))
        sim_fail("a shard has returned a malformed author");
    if (status != SLUICE_OK && !(status == SLUICE_GONE && sim.retains))
        sim_fail("group %u cannot name an author: %s", group, sluice_status_text(status));
    return status;
}

static bool follow(void *arg, const struct version *output)
{
    struct search *search = arg;
    const struct query by_key = {.kind = QUERY_AUTHOR,
                                 .key = {output->key, output->key_size},
                                 .author = {.by_version = true, .version = output->version}};
    struct bytes body = {0};
    struct wire_author author;
    struct wire_record_view found;
    char text[48] = "", *dot;
    memcpy(text, output->value, output->value_size < sizeof(text) - 1 ? output->value_size : sizeof(text) - 1);
    const uint64_t revision = strtoull(text, &dot, 10);
    const uint64_t named = run_event(revision, (uint32_t)strtoul(dot + 1, NULL, 10));
    if (ask(sim_group_of(output->key, output->key_size), search->turn++, &by_key, &body, &author, &found) ==
        SLUICE_OK) {
        const uint64_t event = run_sequence_event(author.sequence), feed = sim_run_feed(search->group);
        const struct query by_revision = {
            .kind = QUERY_AUTHOR,
            .author = {.epoch = 1,
                       .revision = run_event_revision(event),
                       .operation = (uint16_t)(event - run_event(run_event_revision(event), 0))}};
        if ((author.client != feed && author.client != run_own_client(feed)) || event < named ||
            (event > named && sim_delivery.batch == 0))
            sim_fail("the author of a lambda's output \"%s\" is another feed or event", text);
        if (ask(search->group, search->turn, &by_revision, &body, &author, &found) == SLUICE_OK &&
            (run_event(found.record->revision, found.record->operation) != event ||
             sim_key_number(found.key, found.record->key_size) >= RUN_HANDLED_KEYS))
            sim_fail("a lambda's output \"%s\" leads to another version than its event", text);
    }
    bytes_free(&body);
    return true;
}

void sim_check_causes(void)
{
    char key[16];
    sim.looking = true;
    for (uint32_t group = 1; group <= sim.group_count; group++)
        sim_run_history(key, sim_run_output(group, key), follow, &(struct search){.group = group});
    sim.looking = false;
}

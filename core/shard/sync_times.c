#include "core/shard/sync_times.h"

#include "core/shard/host__.h"

uint64_t sync_times_of(const struct host *host, uint16_t node)
{
    return host->pairs.sync_times[node].took_ns;
}

uint64_t sync_times_longest(const struct host *host)
{
    return host->pairs.sync_longest_ns;
}

bool sync_times_lags(const struct host *host, uint16_t node, uint16_t other)
{
    const uint64_t slack_ns = host->options.election_ns + host->pairs.peers[node].round_trip_ns;
    return sync_times_of(host, node) > 2 * sync_times_of(host, other) + slack_ns;
}

void sync_times_refresh(struct host *host)
{
    pairs_want_ceiling(&host->pairs, 0, host__turn_wall(host));
    host->next_tick_ns = 0;
}

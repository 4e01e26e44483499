#include "cli/bridge/repeats.h"

#include <inttypes.h>
#include <string.h>

#include "protocol/text/fnv.h"

/* Equal readings that are closer together may be separate pulses of a sensor with a coarse clock. */
#define REPUBLISHED_NS (2 * NS_PER_S)

static uint64_t digest_of(const char *bridge_name, const struct put *put)
{
    uint64_t digest = fnv1a(FNV_BASIS, &put->event_ns, sizeof(put->event_ns));
    digest = fnv1a(digest, bridge_name, strlen(bridge_name) + 1);
    digest = fnv1a(digest, put->key, strlen(put->key) + 1);
    digest = fnv1a(digest, put->type, strlen(put->type) + 1);
    return fnv1a(digest, put->value.data, put->value.size);
}

static bool is_redelivered(struct repeats *self, uint16_t packet, uint64_t digest, struct put *put)
{
    const struct repeats_packet last = self->packets[packet];
    self->packets[packet] = (struct repeats_packet){digest, self->connection, ++self->packet_count};
    const bool is_reused = last.number != 0 && self->packet_count - last.number < REPEATS_SLOTS / 2;
    if (put->event_ns != 0 && !is_reused)
        (void)snprintf(put->idempotency_key, sizeof(put->idempotency_key), "%016" PRIx64 "%016" PRIx64 "%04x", digest,
                       put->event_ns, packet);
    return last.digest == digest && last.connection != self->connection;
}

static bool is_republished(struct repeats *self, uint64_t digest, const char *key)
{
    struct repeats_reading *last = &self->readings[fnv1a(FNV_BASIS, key, strlen(key)) % REPEATS_SLOTS];
    const uint64_t now = clock_monotonic_ns() - self->busy_ns;
    if (last->digest == digest && last->connection == self->connection && now - last->listened_ns >= REPUBLISHED_NS)
        return true;
    *last = (struct repeats_reading){digest, self->connection, now};
    return false;
}

bool repeats_take(struct repeats *self, const char *bridge_name, uint16_t packet, struct put *put)
{
    const bool is_timed = put->event_ns != 0;
    const uint64_t digest = is_timed ? digest_of(bridge_name, put) : 0;
    const bool redelivered = packet != 0 && is_redelivered(self, packet, digest, put);
    return (redelivered || is_republished(self, digest, put->key)) && is_timed;
}

/* The record of kind "sender" has
 *   nonces              the latest ones that this cluster drew
 *   confirmed, closed   the nonce and the closed time that the target last reported
 *   history             the ID of the cluster's history, which a forced recovery changes */
#include "gateway/mirror/sender__.h"

#include <sys/param.h>

#include "core/base/crc.h"
#include "core/base/random.h"

#define KIND       "sender"
#define RENEW_NS   NS_PER_S
#define NONCES_MAX 16u /* more than the pages that two gateways have in flight */
/* In stored positions and in pages, the nonce takes the upper bits of `overtaken`. */
#define NONCE_SHIFT   8u
#define NONCE_BITS    45u
#define OVERTAKEN_MAX ((UINT64_C(1) << NONCE_SHIFT) - 1)

/* It names the target's end, which outlives a local one that is removed by force. */
static uint64_t record_id(const struct map_mirror *end)
{
    const char *name = member_text(json_object_get(end->document, "remote"), "name");
    const char *prefix = member_text(end->document, "peer_prefix");
    return (uint64_t)crc32c(name, strlen(name)) << 32 | crc32c(prefix, strlen(prefix));
}

static uint64_t nonce_of(const json_t *state)
{
    return member_number(json_object_get(state, "position"), "overtaken") >> NONCE_SHIFT;
}

static uint64_t history_of(const struct local_store *store)
{
    return sluice__map(store->client)->history.id & INT64_MAX;
}

static bool record_nonce(struct local_store *store, const struct map_mirror *end, const json_t *state, uint64_t nonce)
{
    uint64_t version;
    json_auto_t *old = local__load(store, record_id(end), KIND, &version);
    if (old == NULL)
        return false;
    json_auto_t *record =
        json_pack("{s:[I], s:I, s:I, s:I}", "nonces", (json_int_t)nonce, "confirmed", (json_int_t)nonce_of(state),
                  "closed", (json_int_t)state__closed(state), "history", (json_int_t)history_of(store));
    const json_t *earlier = json_object_get(old, "nonces");
    bool good = record != NULL;
    for (size_t i = 0; good && i < MIN(json_array_size(earlier), NONCES_MAX - 1); i++)
        good = json_array_append(json_object_get(record, "nonces"), json_array_get(earlier, i)) == 0;
    return good ? local__save(store, record_id(end), KIND, record, version) : local__no_memory(store);
}

static bool renew(struct sender *self, struct local_store *store, const struct map_mirror *end, const json_t *state)
{
    uint64_t nonce = random_os() >> (64 - NONCE_BITS) | 1;
    while (!record_nonce(store, end, state, nonce)) {
        /* Sending is what lets retention free a full disk. */
        if (store->status == SLUICE_STORAGE_FULL || store->status == SLUICE_BUSY) {
            nonce = nonce_of(state);
            break;
        }
        if (store->status != SLUICE_CONDITION_FAILED || !local__has_time(store))
            return false;
    }
    *self = (struct sender){.nonce = nonce, .renewed_ns = clock_monotonic_ns()};
    return true;
}

bool sender__stamp(struct sender *self, struct local_store *store, const struct map_mirror *end, const json_t *state,
                   struct position *position)
{
    bool fresh = self->renewed_ns != 0 && clock_monotonic_ns() < self->renewed_ns + RENEW_NS + self->respite_ns;
    if (!fresh && !renew(self, store, end, state))
        return false;
    position->overtaken = MIN(position->overtaken, OVERTAKEN_MAX) | self->nonce << NONCE_SHIFT;
    return true;
}

struct position sender__unstamped(struct position position)
{
    position.overtaken &= OVERTAKEN_MAX;
    return position;
}

static bool has_nonce(const json_t *record, uint64_t nonce)
{
    const json_t *nonces = json_object_get(record, "nonces");
    for (size_t i = 0; i < json_array_size(nonces); i++)
        if ((uint64_t)json_integer_value(json_array_get(nonces, i)) == nonce)
            return true;
    return member_number(record, "confirmed") == nonce;
}

bool sender__is_displaced(struct local_store *store, const struct map_mirror *end, const json_t *state, bool *out)
{
    uint64_t version;
    *out = false;
    if (nonce_of(state) == 0)
        return true;
    json_auto_t *record = local__load(store, record_id(end), KIND, &version);
    /* A forced recovery can lose nonces, and the mirror reports it as a gap. */
    bool recovered = version != 0 && member_number(record, "history") != history_of(store);
    bool target_rolled_back = state__closed(state) < member_number(record, "closed");
    *out = !has_nonce(record, nonce_of(state)) && !recovered && !target_rolled_back;
    return record != NULL;
}

bool sender__refuse(struct local_store *store)
{
    return local__fail(store, SLUICE_CONFLICT,
                       "another copy of this cluster (a cloned or rolled-back disk) has sent to the target's prefix; "
                       "remove the mirror here and add it with its own --into, or, if this copy replaces the other, "
                       "add it again with --resume");
}

void sender__forget(struct local_store *store, const struct map_mirror *end)
{
    (void)local__save(store, record_id(end), KIND, NULL, RECORD_ANY_VERSION);
}

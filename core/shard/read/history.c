#include "core/shard/read/history.h"

#include "core/shard/machine/machine_scopes.h"
#include "core/shard/read/purged.h"
#include "core/versions/readings/order.h"
#include "core/versions/rules/scopes.h"

/* OK, or GONE if the key exists and lacks its very first version. */
static enum sluice_status check_beginning(struct versions *versions, struct slice key)
{
    struct version version;
    enum sluice_status status = versions_by_version(versions, key, 1, false, &version);
    const bool missing = status == SLUICE_GONE || (status == SLUICE_OK && version_is_renumbered(&version));
    if (status == SLUICE_GONE)
        status = versions_latest(versions, key, false, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    version_release(&version);
    return missing ? SLUICE_GONE : SLUICE_OK;
}

/* The key needs its version of that time, or else its very first one. */
static enum sluice_status check_start(struct versions *versions, struct slice key, uint64_t time)
{
    struct version version;
    const enum sluice_status status = versions_by_time(versions, key, time, false, &version);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND || status == SLUICE_GONE ? check_beginning(versions, key) : status;
    const bool missing = version_is_renumbered(&version);
    version_release(&version);
    return missing ? SLUICE_GONE : SLUICE_OK;
}

enum sluice_status history__walk(struct replica *self, struct slice key, const struct versions_span *span,
                                 versions_visit visit, void *arg)
{
    if (span->time_from > 0 && span->version_from <= 1 && purged__may_cover(self, key, span->time_from))
        return SLUICE_GONE;
    const bool in_gap =
        span->time_from > 0 && span->version_from <= 1 && self->machine != NULL &&
        span->time_from < machine_restored_cut(self->machine, scope_bit(versions_scope_of(self->versions, key)));
    const enum sluice_status status = in_gap ? check_start(self->versions, key, span->time_from) : SLUICE_OK;
    return status == SLUICE_OK ? versions_history(self->versions, key, span, visit, arg) : status;
}

#include "core/shard/read/superseded.h"

#include <sys/param.h>

#include "core/shard/machine/machine_bulk.h"
#include "core/shard/read/gaps.h"
#include "core/versions/scopes.h"

/* A read by commit timestamp shows what was known at its end, so its result never changes. Lambdas write no
 * corrections, so a cut's origin does not matter. */
static uint64_t known_time(const struct wire_query *query)
{
    const uint64_t cut = (query->flags & WIRE_QUERY_CUT) != 0  ? query->offset
                         : (query->flags & WIRE_QUERY_AT) != 0 ? query->at
                                                               : UINT64_MAX;
    return (query->flags & WIRE_QUERY_OBJECT_CLOCK) != 0 ? cut : MIN(cut, query->time_to);
}

enum sluice_status superseded__open(const struct replica *replica, const struct wire_query *query,
                                    struct corrections **out)
{
    *out = NULL;
    if (!machine_has_corrections(replica->machine))
        return SLUICE_OK;
    return corrections_create(replica->versions, (struct slice){wire_query_key(query), query->key_size},
                              known_time(query), out);
}

/* A hold can keep a version for longer than its correction. It is then no reading of a key that has had corrections. */
static enum sluice_status check_held(struct versions *versions, const struct version *version, uint64_t known,
                                     bool *out)
{
    struct version last;
    const enum sluice_status status =
        versions_by_time(versions, (struct slice){version->key, version->key_size}, known, false, &last);
    if (status != SLUICE_OK)
        return status == SLUICE_GONE || status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    version_release(&last);
    *out =
        (last.flags & VERSION_CORRECTED) != 0 && last.version > version->version && gaps__only_held(versions, version);
    return SLUICE_OK;
}

enum sluice_status superseded__check(const struct replica *replica, const struct wire_query *query,
                                     const struct version *version, bool *out)
{
    struct corrections *corrections = NULL;
    *out = false;
    if (!machine_has_corrections(replica->machine))
        return SLUICE_OK;
    enum sluice_status status = corrections_create(replica->versions, (struct slice){version->key, version->key_size},
                                                   known_time(query), &corrections);
    if (corrections == NULL)
        return status;
    status = corrections_hide(corrections, version, out);
    corrections_destroy(corrections);
    if (status != SLUICE_OK || *out || version->time > versions_cutoffs(replica->versions, UINT64_MAX).time)
        return status;
    return check_held(replica->versions, version, known_time(query), out);
}

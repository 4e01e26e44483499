#include "core/shard/read/superseded.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/shard/machine/machine_bulk.h"
#include "core/shard/read/watch/gaps.h"
#include "core/versions/rules/scopes.h"

struct corrected_key {
    struct corrected_key *next;
    struct corrections *corrections;
    size_t size;
    char name[];
};

/* A read by commit timestamp shows what was known at its end, so its result never changes. An origin's cut
 * ends at its own time for corrections. */
uint64_t superseded__known(const struct query *query)
{
    const uint64_t cut = query->cut.applies ? query->cut.time : query->timed ? query->at : UINT64_MAX;
    return query->by_event_time ? cut : MIN(cut, query->time_to);
}

enum sluice_status superseded__open(const struct replica *replica, const struct query *query, struct corrections **out)
{
    *out = NULL;
    if (!machine_has_corrections(replica->machine))
        return SLUICE_OK;
    return corrections_create(replica->versions, query->key, superseded__known(query), out);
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

/* The list stays short, because each new member takes a search out of the page's time. */
static enum sluice_status find_corrections(struct corrected_key **keys, struct versions *versions,
                                           const struct version *version, uint64_t known, struct corrections **out)
{
    struct corrected_key *key = *keys;
    while (key != NULL && (key->size != version->key_size || memcmp(key->name, version->key, key->size) != 0))
        key = key->next;
    if (key != NULL) {
        *out = key->corrections;
        return SLUICE_OK;
    }
    key = malloc(sizeof(*key) + version->key_size);
    if (key == NULL)
        return SLUICE_MEMORY;
    *key = (struct corrected_key){.next = *keys, .size = version->key_size};
    memcpy(key->name, version->key, key->size);
    const enum sluice_status status = corrections_create(versions, (struct slice){key->name, key->size}, known, out);
    AUDIT(status == SLUICE_OK || *out == NULL);
    key->corrections = *out;
    if (*out != NULL)
        *keys = key;
    else
        free(key);
    return status;
}

void superseded__release(struct corrected_key *keys)
{
    for (struct corrected_key *next; keys != NULL; keys = next) {
        next = keys->next;
        corrections_destroy(keys->corrections);
        free(keys);
    }
}

enum sluice_status superseded__check(struct corrected_key **keys, const struct replica *replica,
                                     const struct query *query, const struct version *version, bool *out)
{
    struct corrections *corrections = NULL;
    enum sluice_status status = superseded__check_late(replica, query, version, out);
    if (status != SLUICE_OK || *out || !machine_has_corrections(replica->machine))
        return status;
    status = find_corrections(keys, replica->versions, version, superseded__known(query), &corrections);
    if (corrections == NULL)
        return status;
    status = corrections_hide(corrections, version, out);
    if (status != SLUICE_OK || *out || version->time > versions_cutoffs(replica->versions, UINT64_MAX).time)
        return status;
    return check_held(replica->versions, version, superseded__known(query), out);
}

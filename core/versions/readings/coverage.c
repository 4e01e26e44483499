/* Proves that retention has removed no reading from a range of event times, by chaining what retained versions cover:
 *
 * - a backdated version, the times that its label names (protocol/event_time/backdated.h);
 * - a version in order, all later times;
 * - a withdrawal, its range. */
#include <sys/param.h>

#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"
#include "core/versions/versions__.h"

#define LINKS_MAX       4096U
#define LINKS_EXACT     256U /* after so many, a version of an intact import covers its whole span */
#define LOOK_BACK_TIMES 16U
#define FALL_STEPS      32U

struct chain {
    struct versions *versions;
    struct slice key;
    uint64_t known, to;
    uint64_t from;   /* the first time that is not covered yet */
    bool sole;       /* it had one reading */
    uint64_t oldest; /* when the key's oldest version was committed, at a mirror's source if it has one */
    uint32_t links;
};

/* The search for a version that covers `from`. */
struct link {
    const struct chain *chain;
    struct coverage found;
    uint64_t time;     /* of the last version seen */
    uint32_t times;    /* distinct ones so far */
    uint64_t seam_end; /* the latest time at which an import may continue the nearest version's */
    bool restated;     /* the oldest version at `from` is a restatement */
    bool sole;         /* `from` had one reading */
    uint64_t number;   /* of the version that has `found` */
    uint32_t steps;    /* of skip_fall */
};

static struct coverage coverage_of(const struct chain *self, const struct version *version)
{
    const struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    struct coverage coverage = labels_coverage(type.labels, type.labels_size);
    if (version_is_in_order(version->flags)) {
        const bool tied = (version->flags & VERSION_TIED) != 0 && !version_is_replacement(version);
        return (struct coverage){.end = UINT64_MAX, .flags = tied ? COVERAGE_TIED : 0};
    }
    /* An import among stored readings has a link for each row, and a mirror's filters may have dropped one. */
    if (self->oldest <= coverage.since && coverage.span_end > coverage.end &&
        (self->links >= LINKS_EXACT || sluice_labels_source_time(type.labels, type.labels_size) != 0))
        return (struct coverage){.end = coverage.span_end, .lead = coverage.lead};
    return coverage;
}

static bool look_back(void *arg, const struct version *version)
{
    struct link *self = arg;
    const uint64_t from = self->chain->from, time = version->object_time;
    self->times += time != self->time;
    self->time = time;
    if (version->time > self->chain->known)
        return self->times <= LOOK_BACK_TIMES;
    const struct coverage coverage = coverage_of(self->chain, version);
    self->number = version->version;
    self->sole |= coverage.end == from && (coverage.flags & COVERAGE_SOLE) != 0;
    if (coverage.end > from && (time < from || (coverage.flags & COVERAGE_TIED) == 0))
        self->found = coverage;
    else if (time == from)
        self->restated = version_is_restated(version);
    else if (self->times == 1 && coverage.end > time && (coverage.flags & COVERAGE_CLOSED) == 0)
        self->seam_end = time + COVERAGE_SEAM_INTERVALS * (coverage.end - time);
    return self->found.end == 0 && self->times <= LOOK_BACK_TIMES;
}

/* Finds the next version, if it continues an import or its lead reaches back far enough. */
static bool look_ahead(void *arg, const struct version *version)
{
    struct link *self = arg;
    const uint64_t time = version->object_time;
    if (self->time != 0 && time != self->time)
        return false;
    self->time = time;
    if ((time <= self->seam_end && (version_is_backdated(version) || version_is_replacement(version))) ||
        time - self->chain->from < coverage_of(self->chain, version).lead)
        self->found.end = time;
    return self->found.end == 0;
}

/* If an earlier version of the same falling run is retained, so are all between the two. */
static bool skip_fall(void *arg, const struct version *version)
{
    struct link *self = arg;
    if (version->version >= self->number || coverage_of(self->chain, version).fall != self->found.fall)
        return ++self->steps < FALL_STEPS;
    self->found = (struct coverage){.end = version->object_time};
    return false;
}

/* GONE: nothing covers `from`. */
static enum sluice_status add_link(struct chain *self, const struct corrections *corrections)
{
    const struct withdrawn_range *withdrawn =
        corrections != NULL ? corrections__withdrawal(corrections, self->from, 0) : NULL;
    const struct versions_timeline before = {.to = self->from, .descending = true, .retained = true, .on_time = true};
    const struct versions_timeline after = {
        .from = self->from + 1, .to = UINT64_MAX, .retained = true, .on_time = true};
    struct link link = {.chain = self, .sole = self->sole};
    enum sluice_status status = versions_object_history(self->versions, self->key, &before, look_back, &link);
    const struct versions_timeline fall = {.from = link.found.end,
                                           .to = MIN(link.found.fall, self->to),
                                           .descending = true,
                                           .retained = true,
                                           .on_time = true};
    if (status == SLUICE_OK && fall.from < fall.to)
        status = versions_object_history(self->versions, self->key, &fall, skip_fall, &link);
    if (link.found.end == 0 && withdrawn != NULL)
        link.found.end = MIN(withdrawn->to, UINT64_MAX - 1) + 1;
    if (link.found.end == 0 && link.sole && link.restated)
        link.found.end = self->from + 1;
    link.time = 0;
    if (status == SLUICE_OK && link.found.end == 0)
        status = versions_object_history(self->versions, self->key, &after, look_ahead, &link);
    self->from = link.found.end;
    self->sole = (link.found.flags & COVERAGE_SOLE) != 0;
    return status == SLUICE_OK && link.found.end == 0 ? SLUICE_GONE : status;
}

static enum sluice_status find_oldest(struct chain *self)
{
    struct version oldest;
    uint64_t first = 0, gone_until = 0;
    enum sluice_status status = versions__kept_from(self->versions, self->key, UINT64_MAX, &first, &gone_until);
    if (status == SLUICE_OK)
        status = versions_by_version(self->versions, self->key, first, false, &oldest);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
    const struct stored_type type = stored_type_read(oldest.content_type, oldest.content_type_size);
    const uint64_t source_time = sluice_labels_source_time(type.labels, type.labels_size);
    self->oldest = source_time != 0 ? source_time : oldest.time;
    version_release(&oldest);
    return SLUICE_OK;
}

/* GONE: the key has had no import. */
static enum sluice_status check_imported(struct versions *self, struct slice key)
{
    struct version latest;
    const enum sluice_status status = versions_peek(self, key, &latest);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
    version_release(&latest);
    return (latest.flags & VERSION_IMPORTED) != 0 ? SLUICE_OK : SLUICE_GONE;
}

enum sluice_status coverage__check(struct versions *self, struct slice key, uint64_t from, uint64_t to, uint64_t known)
{
    struct chain chain = {.versions = self, .key = key, .known = known, .to = to, .from = from};
    struct corrections *corrections = NULL;
    enum sluice_status status = check_imported(self, key);
    if (status == SLUICE_OK)
        status = find_oldest(&chain);
    if (status == SLUICE_OK)
        status = corrections_create(self, key, known, &corrections);
    for (; status == SLUICE_OK && chain.from <= MIN(to, UINT64_MAX - 1); chain.links++)
        status = chain.links < LINKS_MAX ? add_link(&chain, corrections) : SLUICE_GONE;
    corrections_destroy(corrections);
    return status;
}

enum sluice_status coverage__read(struct versions *self, struct slice key, uint64_t time, uint64_t known, bool delayed,
                                  bool with_value, struct version *out)
{
    uint64_t number = 0, found = 0;
    enum sluice_status status = check_imported(self, key);
    if (status == SLUICE_OK)
        status = coverage__nearest(self, key, time, known, delayed, &number, &found);
    if (status == SLUICE_OK && found < time)
        status = coverage__check(self, key, found + 1, time, known);
    if (status == SLUICE_OK)
        status = versions_by_version(self, key, number, with_value, out);
    if (status != SLUICE_OK || !version_is_retraction(out))
        return status;
    version_release(out);
    return SLUICE_GONE;
}

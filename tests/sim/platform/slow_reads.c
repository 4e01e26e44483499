/* Reads that have to wait for the disk. Some steps (core/versions/step.h) are deferred at one of their first reads, and
 * their fetch takes simulated time. Linked in front of core/versions. */
#include "tests/sim/platform/slow_reads.h"

#include <stdlib.h>

#include "tests/sim/sim.h"

#define DEFERRED_ONE_IN 4u /* steps */
#define READS_MAX       4u /* before the deferred one */
#define FETCH_NS_MAX    (5 * NS_PER_MS)

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
enum sluice_status __real_versions_next(struct versions *self, uint64_t revision, uint64_t *next);
enum sluice_status __real_versions_revision_after(struct versions *self, uint64_t time, uint64_t *out);
enum sluice_status __wrap_versions_next(struct versions *self, uint64_t revision, uint64_t *next);
enum sluice_status __wrap_versions_revision_after(struct versions *self, uint64_t time, uint64_t *out);
bool __wrap_versions_load_key(struct versions *self, struct slice key);
void __wrap_versions_read_as(struct versions *self, const struct versions_manner *manner);
bool __wrap_versions_deferred(const struct versions *self);
struct versions_fetch *__wrap_versions_awaited(struct versions *self);
void __wrap_versions_await(struct versions *self, struct versions_fetch **at, bool done);
bool __wrap_versions_fetch_done(const struct versions_fetch *self);
void __wrap_versions_fetch_release(struct versions_fetch *self);

struct versions_fetch {
    uint64_t done_ns;
};

static struct {
    const struct versions *versions; /* NULL: none is open, or it will not be deferred */
    uint64_t reads_left;
    uint64_t done_ns; /* 0: it was not deferred */
} step;

bool sim_read_deferred(const struct versions *versions)
{
    if (step.versions != versions || sim.looking)
        return false;
    if (step.done_ns != 0 || step.reads_left-- > 0)
        return step.done_ns != 0;
    const uint64_t delay = 1 + random_below(&sim.reads, FETCH_NS_MAX);
    if (sim_store_rings(versions, delay)) {
        step.done_ns = sim.now + delay;
        sim.totals.slow_reads++;
    }
    return step.done_ns != 0;
}

void __wrap_versions_read_as(struct versions *self, const struct versions_manner *manner)
{
    step.versions = NULL;
    if (manner == NULL)
        return;
    step.done_ns = 0;
    if (sim.slow_reads && random_below(&sim.reads, DEFERRED_ONE_IN) == 0) {
        step.versions = self;
        step.reads_left = random_below(&sim.reads, READS_MAX);
    }
}

bool __wrap_versions_deferred(const struct versions *self)
{
    return step.versions == self && step.done_ns != 0;
}

struct versions_fetch *__wrap_versions_awaited(struct versions *self)
{
    (void)self;
    struct versions_fetch *fetch = step.done_ns == 0 ? NULL : malloc(sizeof(*fetch));
    if (fetch != NULL)
        fetch->done_ns = step.done_ns;
    step.done_ns = 0;
    return fetch;
}

void __wrap_versions_await(struct versions *self, struct versions_fetch **at, bool done)
{
    free(*at);
    *at = done ? NULL : __wrap_versions_awaited(self);
}

bool __wrap_versions_fetch_done(const struct versions_fetch *self)
{
    return self == NULL || sim.now >= self->done_ns;
}

void __wrap_versions_fetch_release(struct versions_fetch *self)
{
    free(self);
}

bool __wrap_versions_load_key(struct versions *self, struct slice key)
{
    (void)key;
    return !sim_read_deferred(self);
}

enum sluice_status __wrap_versions_next(struct versions *self, uint64_t revision, uint64_t *next)
{
    return sim_read_deferred(self) ? SLUICE_AGAIN : __real_versions_next(self, revision, next);
}

enum sluice_status __wrap_versions_revision_after(struct versions *self, uint64_t time, uint64_t *out)
{
    return sim_read_deferred(self) ? SLUICE_AGAIN : __real_versions_revision_after(self, time, out);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

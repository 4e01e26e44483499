/* A copy of versions pins its time, and then reads one pool after another, each with all that it retains. A NOTE block
 * says what a pool lacks. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/sluice_backup.h"
#include "core/base/clock.h"
#include "gateway/service/backup/archive__.h"

/* A volatile pool can pass the present before the pin arrives. The backup then takes a time ever further ahead. */
#define LEAD_FIRST_NS (250 * NS_PER_MS)
#define LEAD_MAX_NS   (4 * NS_PER_S)
#define PIN_WAIT_MS   10000U

static void refuse(struct archive_writer *self, const struct sluice_gap *gap, const char *when)
{
    char detail[ARCHIVE_FAILURE_BYTES];
    (void)snprintf(detail, sizeof(detail), "%s of the pool \"%s\" %s",
                   gap->cause == SLUICE_GAP_PURGE    ? "a purge has removed versions"
                   : gap->cause == SLUICE_GAP_MEMORY ? "a restart has lost the contents"
                                                     : "retention has removed versions",
                   gap->pool[0] != '\0' ? gap->pool : "/", when);
    (void)archive__over(self, &(struct sluice_answer){.status = SLUICE_GONE, .detail = detail});
}

void archive__note_gap(struct archive_writer *self, const struct sluice_gap *gap, const char *kind)
{
    archive__note(self, json_pack("{s:s, s:s, s:o}", "note", kind, "pool", gap->pool, "until_ns",
                                  json_sprintf("%llu", (unsigned long long)MIN(gap->until_ns, self->plan.at))));
}

static void note_lacking(struct archive_writer *self, const struct sluice_gap *gap)
{
    archive__note_gap(self, gap, self->plan.past ? "incomplete" : "lost");
}

/* Asks for the gaps of a pool, or with 0 of all. Purges count only since an earlier backup. */
static void probe(struct archive_writer *self, uint32_t pool, sluice_done done)
{
    struct sluice_range range = {.call = self->call,
                                 .prefix = "",
                                 .time_from_ns = self->plan.since + 1,
                                 .time_to_ns = self->plan.at,
                                 .limit = 1,
                                 .gaps = true,
                                 .pool = pool};
    if (!self->plan.ranges)
        range.call.timeout_ms = MIN(range.call.timeout_ms, PROBE_WAIT_MS);
    self->asking = true;
    (self->plan.since != 0 ? sluice_range : sluice_backup_range)(self->client, &range, done, self);
}

/* A purge ends a chain, so that a restore of the latest backup cannot bring the key back. */
static bool ends_chain(struct archive_writer *self, const struct sluice_gap *gap)
{
    if (gap->cause != SLUICE_GAP_PURGE)
        return false;
    refuse(self, gap, "since the previous backup; make a full backup");
    return true;
}

static bool lacks_state(const struct plan *plan, const struct sluice_gap *gap)
{
    return gap->until_ns > plan->at && gap->unheld;
}

/* --- Before the stream --- */

/* A full backup names the pools that may lack keys, so that the others can be listed by event time before its cut. */
static void find_lost_keys(struct archive_writer *self, const struct sluice_answer *answer)
{
    json_auto_t *pools = json_array();
    if (self->plan.since != 0 || answer->status != SLUICE_OK)
        return;
    for (size_t i = 0; i < answer->gap_count; i++)
        if ((answer->gaps[i].deletes || lacks_state(&self->plan, &answer->gaps[i])) &&
            json_array_append_new(pools, json_string(answer->gaps[i].pool)) != 0)
            return;
    self->lost_keys = json_incref(pools);
}

static void on_gaps_of_cut(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    if (archive__over(self, &(struct sluice_answer){.status = SLUICE_OK}))
        return;
    find_lost_keys(self, answer);
    archive__ask_pools(self);
}

static void on_gaps(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    struct plan *plan = &self->plan;
    if (archive__over(self, answer))
        return;
    find_lost_keys(self, answer);
    for (const struct sluice_gap *gap = answer->gaps; gap != NULL && gap < answer->gaps + answer->gap_count; gap++) {
        if (plan->since != 0 && ends_chain(self, gap))
            return;
        if (plan->since == 0)
            plan->cut = MAX(plan->cut, MIN(gap->until_ns, plan->at));
    }
    archive__ask_pools(self);
}

void archive__plan_pools(struct archive_writer *self)
{
    struct plan *plan = &self->plan;
    plan->since = plan->after;
    plan->pool = sluice__backup_pool_after(self->client, 0);
    plan->phase = PHASE_POOL;
    plan->cut = plan->ranges ? 0 : plan->at;
    archive__plan_holds(self);
    probe(self, 0, plan->ranges ? on_gaps : on_gaps_of_cut);
}

/* An empty range, which responds when all shards have closed the backup's time, or else with the present. */
static void ask_time(struct archive_writer *self, uint64_t time_ns, sluice_done done)
{
    const struct sluice_range range = {
        .call = self->call, .prefix = "", .time_from_ns = INT64_MAX, .time_to_ns = time_ns, .limit = 1};
    self->asking = true;
    sluice_backup_range(self->client, &range, done, self);
}

static void on_time(void *arg, const struct sluice_answer *answer);

static void on_pinned(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    const bool passed = answer->status == SLUICE_GONE;
    if (archive__over(self, passed ? &(struct sluice_answer){.status = SLUICE_OK} : answer))
        return;
    if (passed && !self->plan.past && self->lead_ns < LEAD_MAX_NS) {
        self->lead_ns = MAX(self->lead_ns * 2, LEAD_FIRST_NS);
        sluice__pin_advance(self->pin, 0);
        ask_time(self, 0, on_time);
    } else {
        ask_time(self, self->plan.at, archive__on_time);
    }
}

static void on_time(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    if (archive__over(self, answer))
        return;
    self->plan.at = answer->at_ns + self->lead_ns;
    sluice__pin_destroy(self->pin);
    self->pin = sluice__pin_create(self->client, self->plan.at);
    self->asking = true;
    if (self->pin == NULL)
        on_pinned(self, &(struct sluice_answer){.status = SLUICE_BUSY, .detail = sluice_status_text(SLUICE_BUSY)});
    else
        sluice__pin_place(self->pin, &(struct sluice_call){.timeout_ms = MIN(self->call.timeout_ms, PIN_WAIT_MS)},
                          on_pinned, self);
}

void archive__pin(struct archive_writer *self)
{
    self->plan.past = self->plan.at != 0;
    ask_time(self, self->plan.at, on_time);
}

/* --- One pool --- */

/* A pool that was created during the backup has no pin, and nothing to lose. */
static bool is_later(const struct archive_writer *self)
{
    return !self->plan.past && sluice__pool_created_ns(self->client, self->plan.pool) > self->plan.at;
}

void archive__replace_pool(struct archive_writer *self, const struct sluice_gap *gap)
{
    archive__note_gap(self, gap, "replaced");
    self->plan.after = self->plan.gap = 0;
    archive__ask_vanished(self, archive__ask_page);
}

/* Keys may have vanished in a gap. An incremental backup then lists the remaining ones, or has the whole pool. */
static void on_pool_gap(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    if (archive__over(self, answer) || (answer->gap_count > 0 && ends_chain(self, answer->gaps)))
        return;
    if (answer->gap_count == 0) {
        archive__begin_gapless(self);
    } else if (archive__lists_keys(self, answer->gaps)) {
        self->plan.gap = answer->gaps->until_ns;
        archive__begin_keys(self);
    } else {
        archive__replace_pool(self, answer->gaps);
    }
}

void archive__begin_pool(struct archive_writer *self)
{
    struct plan *plan = &self->plan;
    plan->phase = plan->ranges ? PHASE_RANGE : PHASE_CUT;
    plan->after = plan->since;
    plan->gap = plan->site.hold = 0;
    plan->site.cut = plan->cut;
    if (is_later(self))
        archive__ask_page(self);
    else if (plan->since != 0)
        probe(self, plan->pool, on_pool_gap);
    else
        archive__ask_vanished(self, plan->ranges ? archive__ask_page : archive__begin_site_pool);
}

bool archive__skips_pool(struct archive_writer *self, enum sluice_status status)
{
    const struct plan *plan = &self->plan;
    if (self->given_up || !archive__is_listing(plan) || plan->sent > 0 ||
        (status != SLUICE_EPOCH_LOST && status != SLUICE_GONE))
        return false;
    if (is_later(self))
        return true;
    if (plan->phase == PHASE_HELD) {
        if (plan->gap == 0)
            archive__note_unheld(self, plan->site.hold + 1);
        self->plan.gap = plan->site.hold;
        return true;
    }
    /* After a loss of memory, the held versions that were sent would pass for the latest. */
    if (!plan->past && (status == SLUICE_GONE || plan->site.hold != 0))
        return false;
    const struct sluice_gap gap = {.pool = sluice__pool_prefix(self->client, plan->pool), .until_ns = plan->at};
    if (plan->gap == 0)
        note_lacking(self, &gap);
    self->plan.gap = plan->at;
    return true;
}

/* The pool's other shards may still have the backup's time, so the listing continues with them. */
static bool passes_listed_gap(struct archive_writer *self, const struct sluice_gap *gap)
{
    if (archive__skips_pool(self, gap->cause == SLUICE_GAP_MEMORY ? SLUICE_EPOCH_LOST : SLUICE_GONE))
        return true;
    refuse(self, gap, "during the backup; start it again");
    return false;
}

bool archive__passes_gap(struct archive_writer *self, const struct sluice_gap *gap)
{
    struct plan *plan = &self->plan;
    const bool overtaken = self->cursor != NULL || plan->sent > 0 || plan->after != 0;
    const bool lost = gap->cause == SLUICE_GAP_MEMORY && lacks_state(plan, gap);
    if (plan->phase != PHASE_RANGE)
        return passes_listed_gap(self, gap);
    if (gap->until_ns <= plan->gap || is_later(self))
        return true;
    /* Without the pin, a delete may be missing. A mark within a page counts versions that may have gone. */
    const bool sound = lost || (overtaken ? !gap->unheld : plan->past || !lacks_state(plan, gap));
    if (!sound || plan->sent > 0 || gap->cause == SLUICE_GAP_PURGE) {
        refuse(self, gap, "during the backup; start it again");
        return false;
    }
    plan->gap = gap->until_ns;
    if (gap->cause == SLUICE_GAP_MEMORY)
        archive__note_unheld(self, gap->until_ns);
    if (lacks_state(plan, gap))
        note_lacking(self, gap);
    else
        archive__note_gap(self, gap, overtaken ? "overtaken" : "gap");
    return true;
}

/* The branches of a fan-in that have the order "latest" skip the same events.
 *
 * 1. A branch that picks an event waits while another has yet to get a worker for that key.
 * 2. The last one *claims*, in all branches, the first event that none has skipped. A claimed event is not superseded,
 *    and supersedes the earlier ones of its key even while it waits for its join.
 * 3. No branch picks another event of that key until all have run the claimed one.
 *
 * A branch with batches has one line for all keys. When it picks an event, it also claims those of the other keys for
 * which rules 1 and 3 allow that, and its batch takes only claimed events.
 *
 * If branches join different inputs, an event is too early for all of them while it is for one.
 *
 * A key's events all come from one shard, so its leader decides for all branches, wherever they run. A claim expires
 * with the fan-in's timeout, and ends when a run fails. The others then go on without that branch until it is back. */
#include <string.h>
#include <sys/param.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/join__.h"
#include "protocol/lambda/graph/graph.h"

#define OFFER_NS (100 * NS_PER_MS) /* the reactor offers an event to one feed after another */
/* A branch that fails does not say that its join is over, and one that waits for a join instead of picking wakes
 * nobody. */
#define LOOK_NS (100 * NS_PER_MS)

static bool skips_by_key(const struct lambda *lambda)
{
    return lambda != NULL && lambda->latest && lambda->placement != LAMBDA_ALL;
}

/* NULL: the event's lambda skips by itself. */
static struct delivery_branch *branch_of(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    const struct delivery *delivery = feed->delivery;
    if (feed->guest != NULL || feed->background != 0 || lambda__event_internal(event) || !skips_by_key(event->lambda))
        return NULL;
    for (size_t i = 0; i < delivery->branch_count; i++)
        if (delivery->branches[i].slot == feed->slot)
            return &delivery->branches[i];
    return NULL;
}

static bool same_join(const struct lambda *a, const struct lambda *b)
{
    return lambda_options_join_alike(&a->options, &b->options);
}

/* Can the branch wait for this lambda's join? Not if that waits for it in turn, or for longer than the fan-in does. */
static bool can_follow(const struct delivery_branch *branch, const struct lambda *join)
{
    const uint64_t lateness_ns = join->inputs.has_sources ? 0 : atomic_load(&join->lateness_ns);
    return !lambda__joins(join) ||
           (!branch->may_be_joined && lateness_ns + join->options.wait_ahead_ms * NS_PER_MS < branch->timeout_ns);
}

/* The feed in which the branch gets the same event, and keeps pace with `own`; NULL: it does not. */
static struct lambda_feed *feed_of(const struct delivery_branch *branch, const struct delivery_branch *own,
                                   const struct lambda__event *event)
{
    const struct lambda *lambda = branch->slot->current;
    if (branch == own || branch->group != own->group || !skips_by_key(lambda) || !lambda_active(lambda) ||
        lambda->options.deletes != event->lambda->options.deletes ||
        strcmp(lambda->options.label, event->lambda->options.label) != 0 ||
        !(same_join(lambda, event->lambda) || (can_follow(own, lambda) && can_follow(branch, event->lambda))))
        return NULL;
    struct lambda_feed *feed = branch->slot->feeds;
    while (feed != NULL && (feed->shard != event->item.feed->shard || feed->background != 0 ||
                            lambda__feed_stopping(feed) || feed->guest != NULL))
        feed = feed->next;
    return feed != NULL && feed->order == lambda->order && lambda__watched(lambda, event->text, event->key_size) ? feed
                                                                                                                 : NULL;
}

/* Another branch that gets an event. */
struct other {
    const struct delivery_branch *branch;
    struct lambda__event *runner; /* of the line that has the key; NULL: it has none */
};

/* Returns their number. */
static size_t others_of(const struct delivery_branch *own, const struct lambda__event *event,
                        struct other out[GRAPH_VERTICES_MAX])
{
    const struct delivery *delivery = lambda__delivery(event);
    size_t count = 0;
    for (size_t i = 0; i < delivery->branch_count && count < GRAPH_VERTICES_MAX; i++) {
        const struct delivery_branch *branch = &delivery->branches[i];
        struct lambda_feed *feed = feed_of(branch, own, event);
        const struct lambda__line *line = feed == NULL ? NULL : lambda__line_find(feed, event);
        if (feed != NULL)
            out[count++] = (struct other){branch, line == NULL ? NULL : line->runner};
    }
    return count;
}

static bool has_failed(const struct lambda__event *event)
{
    return event->attempts > (event->state == LAMBDA__RUNNING);
}

static bool is_early_for(const struct other *other, const struct lambda__event *event)
{
    const struct lambda *lambda = other->branch->slot->current;
    return lambda__joins(lambda) && !same_join(lambda, event->lambda) &&
           lambda__join_early(lambda, event->time, event->object_time, lambda__delivery(event)->wall_ns);
}

uint64_t lambda__branches_early_until_ns(const struct lambda__event *event)
{
    struct other others[GRAPH_VERTICES_MAX];
    const struct delivery *delivery = lambda__delivery(event);
    const struct delivery_branch *own = event->claimed_until_ns == 0 && !event->superseded ? branch_of(event) : NULL;
    const uint64_t waited_ns = delivery->now_ns - MIN(event->entered_ns, delivery->now_ns);
    for (size_t i = own == NULL || waited_ns >= own->timeout_ns ? 0 : others_of(own, event, others); i > 0; i--) {
        const struct lambda__event *runner = others[i - 1].runner;
        if ((runner != NULL ? !has_failed(runner) : waited_ns < OFFER_NS) && is_early_for(&others[i - 1], event))
            return delivery->now_ns + LOOK_NS;
    }
    return 0;
}

static void wake(struct lambda__event *runner)
{
    if (runner != NULL && runner->state == LAMBDA__WAITING && runner->wait == LAMBDA__FOR_BRANCHES)
        lambda__event_reconsider(runner);
}

void lambda__branches_wake(const struct lambda__event *event)
{
    struct other others[GRAPH_VERTICES_MAX];
    const struct delivery_branch *own = branch_of(event);
    for (size_t i = own == NULL ? 0 : others_of(own, event, others); i > 0; i--)
        wake(others[i - 1].runner);
}

void lambda__branches_enter(struct lambda__event *event)
{
    wake(event->line->runner);
    lambda__branches_wake(event);
}

bool lambda__branches_need(const struct lambda__event *event)
{
    return event->claimed_until_ns > lambda__delivery(event)->now_ns && event->attempts == 0;
}

static bool same_key(const struct lambda__event *a, const struct lambda__event *b)
{
    return a->hash == b->hash && a->key_size == b->key_size && memcmp(a->text, b->text, a->key_size) == 0;
}

/* The first event of the key from `each` on that is still to run; NULL: none. */
static const struct lambda__event *first_of_key(const struct lambda__event *event, const struct lambda__event *each)
{
    while (each != NULL && (each->superseded || !same_key(each, event)))
        each = each->behind;
    return each;
}

static struct lambda__event *first_claimed(const struct lambda__event *event, struct lambda__event *each)
{
    while (each != NULL && (each->claimed_until_ns == 0 || !same_key(each, event)))
        each = each->behind;
    return each;
}

/* Feeds of a trigger pool number their events differently, but all have the same timestamp. */
static struct lambda__event *twin_of(const struct lambda__event *event, struct lambda__event *each)
{
    while (each != NULL && (each->time != event->time || each->operation != event->operation ||
                            lambda__event_internal(each) || !same_key(each, event)))
        each = each->behind;
    return each != NULL && !each->superseded ? each : NULL;
}

/* Has it failed, or is it too slow for the fan-in? */
static bool is_lost(const struct lambda__event *claimed)
{
    return claimed->claimed_until_ns <= lambda__delivery(claimed)->now_ns || claimed->superseded || has_failed(claimed);
}

/* Is only the lack of a worker, or of a full batch, keeping it from an event of the key? */
static bool will_pick(const struct lambda__event *runner, const struct lambda__event *event)
{
    if (runner == NULL || runner->item.feed->order == LAMBDA__BY_KEY)
        return runner != NULL && runner->state == LAMBDA__READY && !lambda__join_pending(runner);
    const struct lambda__event *next = first_of_key(event, runner);
    return next != NULL && !lambda__join_pending(next) &&
           (runner->state != LAMBDA__WAITING || runner->wait == LAMBDA__FOR_BATCH);
}

/* Until when the event waits for another branch, unless that wakes it; 0: it does not. */
static uint64_t busy_until_ns(const struct other *other, const struct lambda__event *event)
{
    const struct lambda__event *claimed = first_claimed(event, other->runner);
    if (claimed != NULL)
        return is_lost(claimed) || claimed->time >= event->time ? 0 : claimed->claimed_until_ns;
    if (!will_pick(other->runner, event) || other->branch->picked_ns == 0)
        return 0;
    return MIN(other->branch->picked_ns + other->branch->timeout_ns, lambda__delivery(event)->now_ns + LOOK_NS);
}

static bool is_before(const struct lambda__event *a, const struct lambda__event *b)
{
    return a->time != b->time ? a->time < b->time : a->operation < b->operation;
}

/* The key's first event, from this one on, that no other branch has skipped; NULL: this branch has yet to get it. Each
 * branch learns by itself that a join is over, so they can differ in how far they have skipped. */
static struct lambda__event *first_common(struct lambda__event *event, const struct other *others, size_t count)
{
    const struct lambda__event *common = event;
    for (const struct other *other = others; other < others + count; other++) {
        const struct lambda__event *claimed = first_claimed(event, other->runner);
        const struct lambda__event *next = claimed != NULL ? claimed : first_of_key(event, other->runner);
        while (claimed == NULL && next != NULL && is_before(next, event))
            next = first_of_key(event, next->behind);
        common = next != NULL && is_before(common, next) ? next : common;
    }
    return common == event || !lambda__latest_may_skip(event) ? event : twin_of(common, event);
}

/* Until when it must wait, unless another branch wakes it; 0: it need not. */
static uint64_t wait_until_ns(struct lambda__event *event, const struct lambda__event *common,
                              const struct other *others, size_t count)
{
    const uint64_t now = lambda__delivery(event)->now_ns;
    uint64_t until_ns = 0;
    bool lacks_twin = common == NULL;
    for (const struct other *other = others; other < others + count; other++) {
        until_ns = MAX(until_ns, busy_until_ns(other, event));
        lacks_twin |=
            common != NULL && first_claimed(event, other->runner) == NULL && twin_of(common, other->runner) == NULL;
    }
    /* A busy branch does not restart this wait, or two that wake together could restart each other's for ever. */
    if (!lacks_twin)
        event->offers_due_ns = 0;
    else if (event->offers_due_ns == 0 && until_ns <= now)
        event->offers_due_ns = now + OFFER_NS;
    until_ns = MAX(until_ns, event->offers_due_ns);
    return until_ns > now ? until_ns : 0;
}

/* Have the branches claimed a later event of its key instead? */
static bool is_passed_over(struct lambda__event *event)
{
    return event->claimed_until_ns == 0 && first_claimed(event, event) != NULL && lambda__latest_may_skip(event);
}

/* Returns as wait_until_ns does. With 0, the event or a later one of its key is claimed in all branches. */
static uint64_t claim(const struct delivery_branch *own, struct lambda__event *event)
{
    struct other others[GRAPH_VERTICES_MAX];
    const size_t count = others_of(own, event, others);
    struct lambda__event *common = first_common(event, others, count);
    const uint64_t until_ns = wait_until_ns(event, common, others, count);
    if (until_ns != 0)
        return until_ns;
    common = common != NULL ? common : event;
    common->claimed_until_ns = lambda__delivery(event)->now_ns + own->timeout_ns;
    for (const struct other *other = others; other < others + count; other++) {
        struct lambda__event *twin =
            first_claimed(event, other->runner) == NULL ? twin_of(common, other->runner) : NULL;
        if (twin != NULL && !is_early_for(other, event))
            twin->claimed_until_ns = common->claimed_until_ns;
        wake(other->runner);
    }
    return 0;
}

bool lambda__branches_decide(const struct lambda__event *event)
{
    return branch_of(event) != NULL &&
           event_rule_skips(lambda__rule(event->item.feed, event->lambda), event->origin.time);
}

/* Also beyond the end of its batch, so that every waiting key gets a turn before any gets two. */
static void claim_other_keys(const struct delivery_branch *own, const struct lambda__event *first)
{
    for (struct lambda__event *each = first->behind; each != NULL && !lambda__join_pending(each); each = each->behind)
        if (each->claimed_until_ns == 0 && !each->superseded && !lambda__event_inherited(each) &&
            lambda__branches_decide(each) && first_of_key(each, first) == each && !is_passed_over(each))
            (void)claim(own, each);
}

bool lambda__branches_hold(struct lambda__event *event)
{
    if (!lambda__branches_decide(event))
        return false;
    struct delivery_branch *own = branch_of(event);
    if (event->claimed_until_ns == 0 && !is_passed_over(event)) {
        uint64_t until_ns = lambda__branches_early_until_ns(event);
        if (until_ns != 0 || (until_ns = claim(own, event)) != 0) {
            lambda__event_wait(event, LAMBDA__FOR_BRANCHES, until_ns);
            return true;
        }
    }
    if (event->claimed_until_ns == 0) {
        lambda__latest_skip(event);
        return true;
    }
    if (event->item.feed->order == LAMBDA__BY_SHARD)
        claim_other_keys(own, event);
    own->picked_ns = lambda__delivery(event)->now_ns;
    return false;
}

struct lambda__event *lambda__branches_place(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    struct lambda__event *before = lambda->ready_live_last;
    if (branch_of(event) == NULL)
        return before;
    while (before != NULL && !lambda__event_needs_no_code(before) && before->claimed_until_ns == 0 &&
           (event->claimed_until_ns != 0 || before->entered_ns > event->entered_ns))
        before = before == lambda->ready_first ? NULL : before->prev;
    return before;
}

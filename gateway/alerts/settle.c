/* Makes a key's alerts equal to its episodes.
 *
 * 1. An episode continues the alert that it overlaps, even a retracted one, and otherwise gets a new one.
 * 2. It has been paged if that alert has, or any other whose known readings it overlaps. If not, it pages as soon as
 *    its newest reading is news.
 * 3. The other alerts are retracted, unless retention has removed the readings that raised them. */
#include <sys/param.h>

#include "client/lambda/backfill/replacing.h"
#include "core/base/clock.h"
#include "gateway/alerts/runner__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"

constexpr uint64_t LIVE_NS = 600 * NS_PER_S; /* from a reading's event time to the write that led to it */
constexpr uint64_t FRESH_NS = 60 * NS_PER_S; /* the same for a bulk write, or to a version that is out of order */

/* What an alert was before this pass. */
struct former {
    struct alert *alert;
    uint64_t start, end;
    uint64_t known_end; /* an open one has no end, but says nothing about readings that have come since */
    enum alert_page page;
};

static bool is_news(struct runner *runner, const struct subject *subject, struct episode_reading reading, bool *out)
{
    STORE_ANSWER head = nullptr;
    STORE_ANSWER answer = nullptr;
    struct version_writer writer;
    *out = false;
    if (!alert_store__get(runner->store, subject->key, (struct sluice_get){.version = reading.version, .head = true},
                          &head))
        return alert_store__lacks(runner->store);
    sluice__version_writer(runner->store->client, &STORE_CALL, subject->key, reading.version, &writer,
                           STORE_KEEP(answer));
    if (!alert_store__await(runner->store, &answer))
        return alert_store__lacks(runner->store);
    const struct sluice_object *version = head->objects;
    const struct run_origin *origin = &writer.author.origin;
    const uint32_t marks = run_origin_marks(origin);
    const uint64_t time = MAX(reading.time, origin->object_time);
    const bool is_in_order = !run_origin_is_old(origin) && (writer.author.flags & WIRE_AUTHOR_BULK) == 0 &&
                             !labels_backdated(version->labels, version->labels_size) &&
                             !labels_have(version->labels, version->labels_size, REPLACES_LABEL);
    *out = !version->restored && (marks & (RUN_ORIGIN_RECOMPUTES | RUN_ORIGIN_DATED)) == 0 &&
           (is_in_order ? origin->time <= time + LIVE_NS : reading.commit <= time + FRESH_NS);
    return true;
}

static bool decide_page(struct runner *runner, struct alert *alert, struct episode_reading newest)
{
    bool pages = false;
    if (runner->rule.webhook == nullptr || alert->page != PAGE_NONE || newest.commit < runner->pages_ns ||
        newest.version == alert->judged)
        return true;
    if (!is_news(runner, alert->subject, newest, &pages))
        return false;
    alert->judged = newest.version;
    if (pages) {
        alert->page = PAGE_DUE;
        record__changed(runner, alert);
    }
    return true;
}

static bool check_frozen(struct runner *runner, struct alert *alert)
{
    STORE_ANSWER head = nullptr;
    const struct sluice_get get = {.version = alert->cause.version, .head = true};
    if (alert->is_frozen)
        return true;
    const bool is_found = alert_store__get(runner->store, alert->subject->key, get, &head);
    if (!is_found && !alert_store__lacks(runner->store))
        return false;
    alert->is_frozen = !is_found || head->objects->time_ns != alert->cause.commit; /* numbers can start again */
    return true;
}

static bool overlaps(const struct former *former, const struct episode *episode)
{
    return former->start == episode->first.time ||
           (former->start < (episode->end != 0 ? episode->end : UINT64_MAX) && episode->first.time < former->end);
}

/* Of several, the one that is not retracted continues, and then the earliest. */
static bool is_better(const struct former *one, const struct former *other)
{
    const bool is_retracted = one->alert->state == ALERT_RETRACTED;
    return other == nullptr ||
           (is_retracted != (other->alert->state == ALERT_RETRACTED) ? !is_retracted : one->start < other->start);
}

static bool update(struct runner *runner, struct alert *alert, const struct episode *episode, bool is_open)
{
    if (alert->cause.time < episode->first.time && !check_frozen(runner, alert))
        return false;
    const bool keeps_start = alert->is_frozen && alert->cause.time < episode->first.time;
    const struct episode_reading cause = keeps_start ? alert->cause : episode->first;
    /* The time alone has closed it, and a reading from before then does not open it again. */
    is_open &= alert->state != ALERT_CLOSED || alert->end != episode->end;
    const enum alert_state state = is_open ? ALERT_OPEN : ALERT_CLOSED;
    const uint64_t end = is_open ? 0 : episode->end;
    if (cause.time != alert->cause.time || cause.version != alert->cause.version || state != alert->state ||
        end != alert->end) {
        const bool has_moved = cause.time != alert->cause.time;
        alert->is_frozen = keeps_start;
        alert->cause = cause;
        alert->state = state;
        alert->end = end;
        if (has_moved)
            evidence__plan(runner, alert);
        record__changed(runner, alert);
    }
    return decide_page(runner, alert, episode->last);
}

static bool continue_one(struct runner *runner, struct subject *subject, struct slice formers,
                         const struct episode *episode, bool is_open)
{
    const struct former *all = (const void *)formers.data, *best = nullptr;
    enum alert_page page = PAGE_NONE;
    for (const struct former *each = all; each < all + formers.size / sizeof(*all); each++) {
        if (!overlaps(each, episode))
            continue;
        page = episode->first.time < each->known_end ? MAX(page, each->page) : page;
        best = !each->alert->is_taken && is_better(each, best) ? each : best;
    }
    struct alert *alert = best != nullptr ? best->alert : record__create(runner, subject, episode->first);
    if (alert == nullptr)
        return false;
    if (best == nullptr)
        evidence__plan(runner, alert);
    alert->is_taken = true;
    alert->held_at = episode->last.time;
    /* A page that is still due goes with only one part of an episode that has split. */
    page = best == nullptr && page == PAGE_DUE ? PAGE_SENT : page;
    if (page > alert->page) {
        alert->page = page;
        record__changed(runner, alert);
    }
    return update(runner, alert, episode, is_open);
}

static bool take_back(struct runner *runner, struct alert *alert, const struct found *found)
{
    if (!check_frozen(runner, alert))
        return false;
    if (alert->is_frozen && alert->state == ALERT_CLOSED)
        return true;
    if (alert->state == ALERT_OPEN) /* or it would overlap all later episodes */
        alert->end = MAX(alert->cause.time, MIN(found->to, alert->subject->passed.time));
    alert->state = alert->is_frozen ? ALERT_CLOSED : ALERT_RETRACTED;
    if (!alert->is_frozen && alert->page == PAGE_DUE && runner->calling != alert)
        alert->page = PAGE_NONE;
    alert->judged = 0;
    record__changed(runner, alert);
    return true;
}

bool settle__episodes(struct runner *runner, struct subject *subject, const struct found *found)
{
    const struct episode *episodes = (const void *)found->episodes.data;
    const size_t count = found->episodes.size / sizeof(*episodes);
    struct bytes formers = {};
    bool good = true;
    for (struct alert *each = subject->alerts; good && each != nullptr; each = each->next) {
        const bool is_open = each->state == ALERT_OPEN;
        const struct former former = {each, each->cause.time, is_open ? UINT64_MAX : each->end,
                                      is_open ? MAX(each->held_at, each->cause.time) + 1 : each->end, each->page};
        each->is_taken = false;
        if (former.start <= found->to && (former.start >= found->from || former.end > found->from))
            good =
                bytes_append(&formers, &former, sizeof(former)) == SLUICE_OK || alert_store__no_memory(runner->store);
    }
    for (size_t i = 0; good && i < count; i++)
        good = continue_one(runner, subject, (struct slice){formers.data, formers.size}, &episodes[i],
                            found->is_last_open && i + 1 == count);
    const struct former *all = (const void *)formers.data;
    for (size_t i = 0; good && i < formers.size / sizeof(*all); i++)
        if (!all[i].alert->is_taken && all[i].alert->state != ALERT_RETRACTED)
            good = take_back(runner, all[i].alert, found);
    bytes_free(&formers);
    return good;
}

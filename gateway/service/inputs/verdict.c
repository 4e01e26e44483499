#include "gateway/service/inputs/verdict.h"

#include <string.h>
#include <sys/param.h>

#include "core/base/clock.h"

#define TOLERANCE_NS (20 * NS_PER_S)   /* for jitter, and to recover after an outage of the store */
#define WAIT_NS_MAX  (3600 * NS_PER_S) /* cluster time can step */
#define POLL_NS_MAX  (30 * NS_PER_S)
#define FORGET_NS    (24 * NS_PER_S * 3600)

static uint64_t remaining(uint64_t until_ns, uint64_t now_ns)
{
    return until_ns > now_ns ? until_ns - now_ns : 0;
}

static uint64_t deadline_after(const struct input_status *status, uint64_t seen_ns)
{
    const uint64_t every_ns = status->every_ms * NS_PER_MS;
    return seen_ns + every_ns + MIN(every_ns, TOLERANCE_NS);
}

/* A frequent heartbeat that is long past may have had successors, in the memory of a gateway that has stopped. */
static bool is_outdated(const struct input_status *status, uint64_t seen_ns, uint64_t now_ns)
{
    return status->kind != INPUT_SENSOR && status->every_ms <= INPUT_FREQUENT_MS &&
           now_ns > deadline_after(status, seen_ns) + 2 * TOLERANCE_NS;
}

static void follow_expectation(struct input_status *status, const struct evidence *evidence, struct verdict *out)
{
    if (evidence->expected_ms == 0) {
        out->forgotten = true;
        out->changed = status->state == INPUT_SILENT;
        if (status->state != INPUT_DISMISSED)
            input_enter(status, INPUT_DISMISSED, evidence->now_ns);
    } else if (evidence->expected_ms != status->every_ms) {
        status->every_ms = evidence->expected_ms;
        out->changed = true;
    }
}

static void judge_return(struct input_record *record, const struct evidence *evidence, struct verdict *out)
{
    struct input_status *status = &record->status;
    const struct input_activity *activity = &evidence->activity;
    const bool dismissed = status->state == INPUT_DISMISSED;
    if (activity->seen_ns > (dismissed ? status->since_ns : status->last_seen_ns) &&
        !is_outdated(status, activity->seen_ns, evidence->now_ns)) {
        input_enter(status, INPUT_OK, evidence->now_ns);
        status->last_seen_ns = activity->seen_ns;
        record->error[0] = '\0';
        out->changed = true;
        out->wait_ns = NS_PER_S; /* the next check finds the deadline */
        return;
    }
    out->wait_ns = MIN(MAX(remaining(evidence->now_ns, status->since_ns) / 10, NS_PER_S), POLL_NS_MAX);
    /* Without its record, an old key or a program that still reports errors would be found again. */
    if (dismissed && status->kind == INPUT_SENSOR)
        out->forgotten = activity->written_ns == 0;
    else if (dismissed && evidence->expected_ms == 0)
        out->forgotten = evidence->now_ns > MAX(activity->written_ns, status->since_ns) + FORGET_NS;
}

static void judge_loss(struct input_record *record, const struct evidence *evidence, struct verdict *out)
{
    struct input_status *status = &record->status;
    const uint64_t every_ns = status->every_ms * NS_PER_MS;
    const uint64_t read_ns = MAX(evidence->activity.seen_ns, evidence->remembered_ns);
    const uint64_t seen_ns = MAX(read_ns, status->last_seen_ns);
    const uint64_t deadline_ns = deadline_after(status, seen_ns != 0 ? seen_ns : status->since_ns);
    const uint64_t left_ns =
        MAX(remaining(deadline_ns, evidence->now_ns), remaining(MIN(2 * every_ns, TOLERANCE_NS), evidence->calm_ns));
    if (left_ns > 0) {
        out->wait_ns = MIN(left_ns, WAIT_NS_MAX);
        return;
    }
    /* If the last sign of life is gone, the record's time may be far too early to show. */
    const bool durable = status->kind != INPUT_SENSOR && status->every_ms >= INPUT_DURABLE_MS;
    input_enter(status, INPUT_SILENT, evidence->now_ns);
    status->last_seen_ns = (read_ns != 0 && !is_outdated(status, seen_ns, evidence->now_ns)) || durable ? seen_ns : 0;
    memcpy(record->error, evidence->activity.error, sizeof(record->error));
    out->changed = true;
    out->wait_ns = NS_PER_S;
}

struct verdict verdict_reach(struct input_record *record, const struct evidence *evidence)
{
    struct verdict out = {.wait_ns = POLL_NS_MAX};
    if (record->status.kind == INPUT_SENSOR)
        follow_expectation(&record->status, evidence, &out);
    if (out.forgotten)
        return out;
    if (record->status.state == INPUT_OK)
        judge_loss(record, evidence, &out);
    else
        judge_return(record, evidence, &out);
    return out;
}

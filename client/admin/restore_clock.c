#include "client/admin/restore_clock.h"

#include <stdio.h>

#define LEAD_MAX_NS (3 * NS_PER_S)
#define PAUSE_NS    (50 * NS_PER_MS)
#define PAUSES_MAX  (2 * LEAD_MAX_NS / PAUSE_NS) /* cluster time runs slowly while it leads the wall clocks */

static void pause_ended(struct timer *timer)
{
    struct restore_clock *self = LIST__OF(timer, struct restore_clock, pause);
    self->go(self->job);
}

static void refuse(const struct restore_clock *self, uint64_t lead_ns)
{
    char detail[CLIENT_DETAIL_BYTES];
    (void)snprintf(detail, sizeof(detail),
                   "the backup's time is ahead of this cluster's clocks; correct the clocks, which differ by %.1f s",
                   (double)lead_ns / NS_PER_S);
    job__answer(self->job, &(struct sluice_answer){.status = SLUICE_CONFLICT,
                                                   .detail = detail,
                                                   .objects = &self->object,
                                                   .object_count = self->object.key != NULL});
}

static void time_came(struct ask *ask, const struct reply *reply)
{
    struct restore_clock *self = LIST__OF(ask, struct restore_clock, ask);
    struct job *job = self->job;
    const uint64_t now = job->client->seen_time;
    if (reply->status != SLUICE_OK) {
        job__fail_reply(job, reply);
    } else if (self->time < now) {
        self->go(job);
    } else if (self->time - now > LEAD_MAX_NS || self->pauses == PAUSES_MAX) {
        refuse(self, self->time - now);
    } else {
        self->pauses++;
        self->pause.fire = pause_ended;
        job->deadline_ns += PAUSE_NS;
        timer__set(&job->client->timers, &self->pause, clock_monotonic_ns() + PAUSE_NS);
    }
}

bool restore_clock__waits(struct restore_clock *self, struct job *job, void (*go)(struct job *job))
{
    /* Each request carries seen_time, and the node advances its clock to it. */
    if (self->time < job->client->seen_time)
        return false;
    self->job = job;
    self->go = go;
    job__ask(job, &self->ask, WIRE_TIME, time_came);
    self->ask.target = ASK_SHARD;
    self->ask.shard = MAP_GROUP;
    ask__start(&self->ask);
    return true;
}

void restore_clock__deinit(struct restore_clock *self, struct job *job)
{
    ask__cancel(&self->ask);
    timer__stop(&job->client->timers, &self->pause);
}

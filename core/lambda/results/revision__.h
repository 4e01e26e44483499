/* Makes the writes of a run take the place of its event's earlier results; see docs/design/results.md. */
#ifndef LAMBDA_REVISION_INTERNAL_H
#define LAMBDA_REVISION_INTERNAL_H

#include "core/lambda/results/earlier__.h"
#include "core/lambda/timers/timed__.h"

enum revision_kind {
    REVISION_NONE,       /* the event has no earlier results, or nothing is done about them */
    REVISION_AGAIN,      /* a backfill or a replay: it replaces what it writes again, and retracts nothing */
    REVISION_CORRECTION, /* a client has replaced a reading */
    REVISION_REINSTATED, /* a reading has become current again, and so must its results */
    REVISION_REVISED,    /* an earlier stage has revised or retracted a result, or a window has changed */
    REVISION_REPEAT,     /* a reading that the event's run may have joined has changed */
};

/* All zero at first. */
struct revision {
    enum revision_kind kind;
    bool skips; /* no handler runs: the event is a retraction, or no longer counts */
    struct earlier earlier;
};

/* Before the handler, once the run has its event. `timer` may be NULL. False: context->error says why not. */
[[nodiscard]] bool revision__begin(struct revision *self, struct sluice_context *context,
                                   const struct lambda__event *event, const struct lambda__timer *timer);
/* After the handler. A timer that goes on waiting revises nothing, nor does an input that completes no fan-in.
 * False: context->error says why the run cannot go on. */
[[nodiscard]] bool revision__called(struct revision *self, struct sluice_context *context,
                                    const struct lambda__timer *timer);
/* After a successful run, whose evidence is sealed. False: context->error says why not. */
[[nodiscard]] bool revision__finish(struct revision *self, struct sluice_context *context);
void revision__deinit(struct revision *self);

#endif

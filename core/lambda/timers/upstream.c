#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/log/log.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/timers/upstream__.h"
#include "core/lambda/watermarks/stage__.h"
#include "protocol/lambda/window_origin.h"

#define STAGES_MAX   16U /* the nearest ones are recorded */
#define REFRESH_NS   (10 * NS_PER_MS)
#define UNUSED_NS    (60 * NS_PER_S)
#define LOG_AFTER_NS (2 * NS_PER_S)
#define LOG_EVERY_NS (60 * NS_PER_S)

struct upstream {
    struct upstream *next;
    char text[LAMBDA__UPSTREAM_BYTES];
    uint64_t refresh_ns, log_ns; /* monotonic: the earliest next one */
    size_t count;
    struct stage stages[STAGES_MAX];
};

/* --- The text --- */

/* Returns the number of stages, or 0 if the text is malformed. */
static size_t parse(const char *text, struct stage stages[STAGES_MAX])
{
    size_t count = 0;
    for (char *end; *text != '\0'; text = end + 1, count++) {
        size_t size = strcspn(text, " ;");
        if (count == STAGES_MAX || size == 0 || size > LAMBDA_NAME_BYTES_MAX || text[size] != ' ')
            return 0;
        stages[count] = (struct stage){.window_size = strtoull(text + size, &end, 10)};
        memcpy(stages[count].lambda, text, size);
        if (*end != ';')
            return 0;
    }
    return count;
}

bool upstream__valid(const char *text, size_t size)
{
    struct stage stages[STAGES_MAX];
    return strlen(text) == size && parse(text, stages) > 0;
}

/* False: there is no room for another stage. */
static bool prepend(char text[LAMBDA__UPSTREAM_BYTES], const char *lambda, uint64_t window_size)
{
    char longer[LAMBDA__UPSTREAM_BYTES];
    int size = snprintf(longer, sizeof(longer), "%s %llu;%s", lambda, (unsigned long long)window_size, text);
    if (size < 0 || (size_t)size >= sizeof(longer) || !upstream__valid(longer, (size_t)size))
        return false;
    memcpy(text, longer, (size_t)size + 1);
    return true;
}

size_t upstream__depth(const char *text)
{
    struct stage stages[STAGES_MAX];
    size_t depth = 0;
    for (size_t i = parse(text, stages); i > 0; i--)
        depth += stages[i - 1].window_size != 0;
    return depth;
}

/* --- Tracing --- */

/* Before a window's run come its timer, the events that set the timer, and the window's own upstream. */
static void prepend_window(char text[LAMBDA__UPSTREAM_BYTES], const struct lambda_writer *writer)
{
    struct lambda__timer timer;
    struct stage stages[STAGES_MAX];
    if (!lambda__timer_read(&timer, writer->timer.value, writer->timer.value_size) ||
        timer.timed.kind != LAMBDA__WINDOW)
        return;
    bool fits = prepend(text, writer->lambda, timer.timed.span) && prepend(text, writer->lambda, 0);
    for (size_t i = parse(timer.upstream, stages); fits && i > 0; i--)
        fits = prepend(text, stages[i - 1].lambda, stages[i - 1].window_size);
}

int upstream__trace(struct sluice_context *context, char out[LAMBDA__UPSTREAM_BYTES])
{
    const struct lambda_env *env = &context->host->options.env;
    struct lambda_writer last = {.version = context->event->object.version}, writer;
    enum sluice_status status = SLUICE_OK;
    out[0] = '\0';
    if (env->writer == NULL)
        return 0;
    if (!lambda__env_enter(context->host))
        return SLUICE_LAMBDA_UNAVAILABLE;
    (void)snprintf(last.key, sizeof(last.key), "%s", context->event->object.key);
    for (bool more = true; more && last.version != 0; last = writer) {
        status = env->writer(env->arg, &context->call, last.key, last.version, &writer);
        more = status == SLUICE_OK && writer.lambda[0] != '\0' && prepend(out, writer.lambda, 0);
        if (more)
            prepend_window(out, &writer);
        if (writer.timer.owner != NULL)
            env->release(env->arg, writer.timer.owner);
    }
    lambda__env_leave(context->host);
    /* The trace ends at a version that can no longer be read. */
    int result = status == SLUICE_CORRUPT ? 0 : lambda__code_of(status);
    return result == SLUICE_LAMBDA_GONE || result == SLUICE_LAMBDA_NOT_FOUND ? 0 : result;
}

/* --- Waiting --- */

static void refresh(struct upstream *self, const struct lambda__slot *slot)
{
    const uint64_t began_ns = clock_monotonic_ns(), now = clock_realtime_ns();
    struct stage_input input = {stage_present(now), true, now, upstream__depth(self->text)};
    struct lambda_progress progress;
    for (size_t i = 0; i < self->count && stage_advance(&self->stages[i], slot->host, &input, &progress); i++) {
        input.watermark = self->stages[i].reached;
        input.is_present = false;
    }
    /* The thread also fires the timers of other lambdas, so this takes at most a fifth of its time. */
    const uint64_t ended_ns = clock_monotonic_ns();
    self->refresh_ns = ended_ns + REFRESH_NS + 4 * (ended_ns - began_ns);
}

/* Also drops the upstreams for which no window has waited lately. NULL: no memory. */
static struct upstream *find(struct upstream **link, const char *text, uint64_t now_ns)
{
    while (*link != NULL && strcmp((*link)->text, text) != 0) {
        struct upstream *other = *link;
        if (other->refresh_ns + UNUSED_NS < now_ns) {
            *link = other->next;
            free(other);
        } else {
            link = &other->next;
        }
    }
    if (*link != NULL)
        return *link;
    struct upstream *self = *link = calloc(1, sizeof(*self));
    if (self != NULL) {
        memcpy(self->text, text, strlen(text) + 1);
        self->count = parse(text, self->stages);
    }
    return self;
}

static bool has_passed(const struct stage *self, const struct lambda__timer *window)
{
    return self->reached.time >= window->head.due && self->reached.window_end > window->head.since + window->timed.span;
}

static void log_wait(struct upstream *self, struct lambda__slot *slot, const struct lambda__timer *window,
                     uint64_t now_ns)
{
    const struct stage *stage = self->stages;
    if (now_ns < self->log_ns || clock_realtime_ns() < window->head.due + LOG_AFTER_NS)
        return;
    while (has_passed(stage, window))
        stage++;
    self->log_ns = now_ns + LOG_EVERY_NS;
    /* The other lambda may be another team's, so only the node's log names it. */
    lambda__print(slot, "a window of %s waits for a lambda upstream, which is behind or does not run", window->key);
    LOG_WARN("lambda", "windows of the lambda %s wait for the lambda %s", slot->name, stage->lambda);
}

bool upstream__passed(struct upstream **list, struct lambda__slot *slot, const struct lambda__timer *window,
                      uint64_t *after)
{
    const uint64_t now_ns = clock_monotonic_ns();
    struct upstream *self = find(list, window->upstream, now_ns);
    if (self == NULL)
        return false;
    ASSERT(self->count > 0);
    const struct stage *last = &self->stages[self->count - 1];
    bool refreshes = !has_passed(last, window) && now_ns >= self->refresh_ns;
    if (refreshes)
        refresh(self, slot);
    bool passed = has_passed(last, window);
    if (passed && last->reached.written > *after)
        *after = last->reached.written;
    if (!passed && refreshes)
        log_wait(self, slot, window, now_ns);
    return passed;
}

void upstream__free(struct upstream *list)
{
    while (list != NULL) {
        struct upstream *next = list->next;
        free(list);
        list = next;
    }
}

#include "gateway/http/sample.h"

#include <string.h>

/* Reads "7" or "7-9". Returns the comma or the end that follows it, or NULL if it is malformed. */
static const char *read_range(const char *text, const char *end, uint64_t *first, uint64_t *last)
{
    const char *comma = memchr(text, ',', (size_t)(end - text));
    const char *stop = comma != NULL ? comma : end;
    const char *dash = memchr(text, '-', (size_t)(stop - text));
    const char *second = dash != NULL ? dash + 1 : text;
    bool numbers = parse_u64(text, (size_t)((dash != NULL ? dash : stop) - text), first) &&
                   parse_u64(second, (size_t)(stop - second), last);
    return numbers && *first >= 1 && *first <= *last ? stop : NULL;
}

static const char *check_versions(const struct sample *self, const struct request *request)
{
    if (self->step_ns != 0 || request->object_clock || request__parameter(request, "from", NULL) != NULL ||
        request__parameter(request, "to", NULL) != NULL)
        return "versions cannot be combined with from, to, step or clock=object";
    uint64_t first, last;
    for (const char *text = self->versions;; text++) {
        text = read_range(text, self->versions_end, &first, &last);
        if (text == NULL)
            return "versions is a list of version numbers and ascending ranges, such as 1,5,10-20";
        if (text == self->versions_end)
            return NULL;
    }
}

static const char *check_step(const struct sample *self, const struct request *request,
                              const struct sluice_history *history)
{
    if (request__parameter(request, "from", NULL) == NULL || history->version_from != 0 || self->to_ns == 0)
        return "step needs from and to, both as times";
    return self->instant_ns > self->to_ns ? "from must not be later than to" : NULL;
}

bool sample__init(struct sample *self, struct request *request, const struct sluice_history *history, bool streamed)
{
    size_t size;
    *self = (struct sample){
        .versions = request__parameter(request, "versions", &size),
        .to_ns = history->time_to_ns,
        .instant_ns = history->time_from_ns,
        .event_time = history->by_object_time,
    };
    if (self->versions != NULL)
        self->versions_end = self->versions + size;
    if (!request__number(request, "step", 1, INT64_MAX, &self->step_ns))
        return false;
    if (!sample__active(self))
        return true;
    const char *why = self->versions != NULL ? check_versions(self, request) : check_step(self, request, history);
    if (history->descending || history->cursor != NULL)
        why = "step and versions cannot be combined with order=desc or cursor";
    if (!streamed)
        why = "step and versions need \"Accept: multipart/mixed\" or \"Accept: application/x-ndjson\"";
    if (why != NULL)
        reply__problem(request, SLUICE_INVALID, "%s", why);
    /* No version has the time 0, which to a query means that there is no bound. */
    self->seeking = self->step_ns != 0 && self->instant_ns == 0;
    return why == NULL;
}

bool sample__active(const struct sample *self)
{
    return self->versions != NULL || self->step_ns != 0;
}

void sample__narrow(const struct sample *self, struct sluice_history *query)
{
    if (self->versions != NULL) {
        (void)read_range(self->versions, self->versions_end, &query->version_from, &query->version_to);
    } else if (self->step_ns != 0) {
        query->limit = 1;
        query->cursor = NULL;
        query->descending = !self->seeking;
        query->values = query->values && !self->seeking;
        query->time_from_ns = self->seeking ? self->instant_ns + self->found : 0;
        query->time_to_ns = self->seeking ? self->to_ns : self->instant_ns;
    }
}

/* A grid costs two queries for each version that is sent, however many instants or versions lie between them. */
static bool advance_grid(struct sample *self, const struct sluice_answer *answer)
{
    self->seeking = !self->seeking;
    if (self->seeking) {
        /* Only a query with a start reports that retention has removed the version of an instant. */
        self->found = answer->object_count > 0;
        return !self->found || self->to_ns - self->instant_ns >= self->step_ns;
    }
    if (answer->object_count == 0)
        return false;
    uint64_t changed_ns = self->event_time ? answer->objects[0].object_time_ns : answer->objects[0].time_ns;
    if (changed_ns <= self->instant_ns)
        return false;
    uint64_t steps = (changed_ns - self->instant_ns - 1) / self->step_ns + 1;
    if (steps > (self->to_ns - self->instant_ns) / self->step_ns)
        return false;
    self->instant_ns += steps * self->step_ns;
    return true;
}

bool sample__advance(struct sample *self, const struct sluice_answer *answer)
{
    if (self->step_ns != 0)
        return advance_grid(self, answer);
    if (self->versions == NULL)
        return false;
    const char *comma = memchr(self->versions, ',', (size_t)(self->versions_end - self->versions));
    if (comma != NULL)
        self->versions = comma + 1;
    return comma != NULL;
}
